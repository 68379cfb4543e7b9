//! Tests of the format of job files, through the public interface.

mod faults;
mod helpers;
mod reading;
mod reference;
mod writing;

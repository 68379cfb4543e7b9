//! Tests of the format of job files, through the public interface.

mod defaults;
mod faults;
mod helpers;
mod limits;
mod reading;
mod reference;
mod synonyms;
mod warnings;
mod writing;

//! Tests of the calendar. They are one program, because each program takes seconds to build.

mod expressions;
mod ticks;
mod words;
mod zones;

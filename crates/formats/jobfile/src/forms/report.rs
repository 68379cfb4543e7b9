//! Where the forms report faults. They cannot use the collector itself, which finds places by their spellings.

/// Takes the faults of a file. Fields are given by their path.
pub(crate) trait Report {
    /// Adds a fault of a value that is left out.
    fn add_with_hint(&mut self, field: &str, problem: &str, hint: Option<String>);

    /// The same without a hint.
    fn add(&mut self, field: &str, problem: &str) {
        self.add_with_hint(field, problem, None);
    }

    /// Adds a fault that points to the key of the field instead of its value.
    fn add_at_key(&mut self, field: &str, problem: &str, hint: Option<String>);

    /// Whether this field, or one that contains it, was left out.
    fn is_left_out(&self, field: &str) -> bool;
}

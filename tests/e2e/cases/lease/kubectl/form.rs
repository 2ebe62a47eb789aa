//! One form of a kubeconfig, and its expected results.

/// The results with both programs. Each text is a part of redleader's warning or error.
#[derive(Clone, Copy, Debug)]
pub enum Expected {
    /// Both work, and redleader does not warn.
    Works,
    /// Both work, but a setting has no effect.
    WorksWithWarning(&'static str),
    /// Both fail.
    Fails(&'static str),
    /// Only redleader works. BEHAVIOUR.md lists these forms.
    Tolerated(&'static str),
    /// Only kubectl works. The same page lists these forms.
    Unsupported(&'static str),
}

pub struct Form {
    pub name: &'static str,
    /// The content of the file `config`, which KUBECONFIG names.
    pub text: String,
    /// The shell command, in which `RUN` stands for the program.
    pub shell: String,
    pub expected: Expected,
}

impl Form {
    pub fn new(name: &'static str, text: &impl ToString, expected: Expected) -> Self {
        Self { name, text: text.to_string(), shell: "RUN".to_owned(), expected }
    }

    pub fn run_as(self, shell: &str) -> Self {
        Self { shell: shell.to_owned(), ..self }
    }
}

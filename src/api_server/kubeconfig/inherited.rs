//! The parts of this process's environment that decide which files a kubeconfig refers to, and what a plugin sees.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

#[derive(Default)]
pub(crate) struct Inherited {
    /// The working directory. Go prefers PWD, and so keeps its symbolic links.
    pub(crate) directory: Option<PathBuf>,
    /// The value of PATH.
    pub(crate) search_path: Option<OsString>,
    /// The names of the `REDLEADER_*` environment variables, which may contain a password.
    pub(crate) own_variables: Vec<String>,
}

impl Inherited {
    pub(super) fn absolute(&self, path: &Path) -> PathBuf {
        let path = self.directory.as_deref().unwrap_or(Path::new("")).join(path);
        std::path::absolute(&path).unwrap_or(path)
    }

    /// Returns the first executable with this name in PATH.
    pub(super) fn find(&self, name: &str) -> Option<PathBuf> {
        let directories = std::env::split_paths(self.search_path.as_ref()?).filter(|path| path.is_absolute());
        directories.map(|path| path.join(name)).find(|path| path.is_file() && access(path, Access::EXEC_OK).is_ok())
    }
}

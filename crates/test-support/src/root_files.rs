//! Copies files of the host into the root file system of an image.

use std::path::Path;
use std::process::Command;

/// The loader's index, without which it finds only the libraries in its default directories.
const LIBRARY_INDEX: &str = "/etc/ld.so.cache";

/// Copies the shared libraries of a program, if it has any, to the same paths below `root`.
pub fn copy_libraries(program: &Path, root: &Path) {
    // `ldd` fails for a static program, and then prints no path.
    let output = Command::new("ldd").arg(program).output().expect("ldd is there");
    let listing = String::from_utf8_lossy(&output.stdout);
    let libraries = listing.split_whitespace().filter(|word| word.starts_with('/'));

    for file in libraries.chain([LIBRARY_INDEX]) {
        copy(Path::new(file), &root.join(file.trim_start_matches('/')));
    }
}

/// Copies a file, and creates the directories above the copy.
pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to.parent().expect("a file is in a directory")).expect("the directory is writable");
    std::fs::copy(from, to).unwrap_or_else(|err| panic!("{}: {err}", from.display()));
}

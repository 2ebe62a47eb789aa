//! Reads and writes YAML with the meaning that it has for kubectl.
//!
//! kubectl and Helm use go-yaml v2. `serde-saphyr` has options for its octal numbers and booleans, but still differs in
//! keys such as `on`, in the precedence of a merge key, and in spellings such as `1_0.5` and `oN`. Its serde
//! interface does not tell whether a scalar had quotes, so nothing can correct that afterwards. The crate therefore
//! parses the syntax and writes the output, and only the values of the input are assigned here.

mod load;
mod scalar;
mod write;

pub(super) use self::load::{CopyBudget, load};
pub(super) use self::scalar::from_float;
pub(super) use self::write::{NonTextFields, PlaceholderQuotes, write};

//! Reads the text files that people write for the broker and the tools.
//!
//! [`read`] hides how an editor saved a file: its encoding, its byte order mark and its line ends.
//! [`properties`] is the parser of Java's properties. [`providers`] and [`jaas`] fetch the secrets
//! that a configuration keeps in other places.

mod encoding;
mod excerpt;
mod file;
pub mod jaas;
pub mod properties;
pub mod providers;

pub use encoding::{NotText, decode};
pub use excerpt::Excerpt;
pub use file::{ReadError, read, read_bytes, read_keeping_line_ends};

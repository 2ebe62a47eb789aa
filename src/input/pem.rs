//! Certificates and keys as text: sections between a BEGIN and an END line.
//!
//! Sections are found anywhere in a line, so that a file survives what shells, YAML, JSON and `.env` files do to line
//! ends. An incomplete section is refused. Only comments are ignored.

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig};
use thiserror::Error;

use super::der::{element, is_pkcs7};

/// One section of a PEM file. It must not be printed, since it may be a key.
pub struct Section {
    /// What it is.
    pub kind: Kind,
    /// The content; empty for [`Kind::Other`].
    pub der: Vec<u8>,
    /// The line where it begins, from 1.
    pub line: usize,
}

/// The kind of a section, by its own word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A certificate.
    Certificate,
    /// A key in PKCS #8, as OpenSSL writes it today.
    Pkcs8Key,
    /// An RSA key in PKCS #1.
    RsaKey,
    /// An elliptic key in SEC 1.
    EcKey,
    /// A key that needs a passphrase.
    EncryptedKey,
    /// A key of ssh-keygen.
    SshKey,
    /// Anything else, such as parameters of a curve.
    Other,
}

const LABELS: [(&str, Kind); 7] = [
    ("CERTIFICATE", Kind::Certificate),
    ("X509 CERTIFICATE", Kind::Certificate),
    ("PRIVATE KEY", Kind::Pkcs8Key),
    ("RSA PRIVATE KEY", Kind::RsaKey),
    ("EC PRIVATE KEY", Kind::EcKey),
    ("ENCRYPTED PRIVATE KEY", Kind::EncryptedKey),
    ("OPENSSH PRIVATE KEY", Kind::SshKey),
];

/// Why a text is not a valid PEM file. No variant contains a part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PemError {
    /// DER or PKCS #12.
    #[error(
        "the file is binary (DER or PKCS #12), and PEM is needed: convert it with `openssl x509`, `openssl pkey` \
         or `openssl pkcs12 -nodes`"
    )]
    Binary,
    /// The encoded form that a Kubernetes Secret has under `data`.
    #[error("the file is in base64 once more than PEM is: decode it with `base64 -d`")]
    EncodedTwice,
    /// A BEGIN or END line with missing characters.
    #[error("line {0}: a BEGIN or END line is damaged: it needs five hyphens at both ends")]
    Marker(usize),
    /// An END line without a BEGIN line.
    #[error("line {0}: an END line has no BEGIN line before it")]
    NoBegin(usize),
    /// A section without an END line.
    #[error("line {0}: what begins here has no END line of the same kind")]
    NoEnd(usize),
    /// Characters that are not base64.
    #[error("line {0}: what begins here is damaged: it has characters that are not base64")]
    NotBase64(usize),
    /// Some lines are missing, or there are too many.
    #[error("line {0}: what begins here is damaged: a part is missing, or there is too much")]
    Cut(usize),
    /// A certificate with OpenSSL's trust settings.
    #[error("line {0}: a TRUSTED CERTIFICATE is for OpenSSL only: convert it with `openssl x509`")]
    Trusted(usize),
    /// A bundle in PKCS #7, as `PEM` or `DER`.
    #[error("the file has a PKCS #7 bundle (.p7b): convert it with `openssl pkcs7 -print_certs -inform {0} -in FILE`")]
    Pkcs7(&'static str),
}

const HYPHENS: &str = "-----";
const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
/// `-----BEGIN` in base64.
pub(super) const BEGIN_ENCODED: &str = "LS0tLS1CRUdJT";

/// The sections of a PEM file, in their order. A text without any has none.
///
/// # Errors
/// When a section is damaged, or something looks like the remains of one.
pub fn sections(text: &str) -> Result<Vec<Section>, PemError> {
    if text.trim_start_matches(['\u{feff}', ' ', '\n', '\r', '\t']).starts_with(BEGIN_ENCODED) {
        return Err(PemError::EncodedTwice);
    }
    let mut found = Vec::new();
    let mut place = Place { text, at: 0, line: 1, line_start: 0 };
    while let Some(gap) = text[place.at..].find(BEGIN) {
        let begin = place.at + gap;
        place.pass_text(begin)?;
        let end = if place.is_in_comment() {
            begin + commented_out(&text[begin..])
        } else {
            let (section, length) = section(&text[begin..], place.line)?;
            found.push(section);
            begin + length
        };
        place.advance(end);
    }
    place.pass_text(text.len())?;
    Ok(found)
}

/// How far a file has been read.
struct Place<'a> {
    text: &'a str,
    at: usize,
    /// The line, from 1.
    line: usize,
    /// Where that line begins, also one that ends in a backslash and an n.
    line_start: usize,
}

impl Place<'_> {
    fn advance(&mut self, to: usize) {
        let passed = &self.text[self.at..to];
        self.line += line_ends(passed);
        let ends = [passed.rfind(['\n', '\r']).map(|at| at + 1), passed.rfind("\\n").map(|at| at + 2)];
        if let Some(end) = ends.into_iter().flatten().max() {
            self.line_start = self.at + end;
        }
        self.at = to;
    }

    /// What stands before this place in its line, without what an indentation or a value begins with.
    fn before(&self) -> &str {
        self.text[self.line_start..self.at].trim_start_matches([' ', '\t', '\u{feff}', '"', '\''])
    }

    fn is_in_comment(&self) -> bool {
        ["#", ";", "//"].iter().any(|mark| self.before().starts_with(mark))
    }

    /// What is between sections does not matter, unless it is what is left of one.
    fn pass_text(&mut self, to: usize) -> Result<(), PemError> {
        let from = self.at;
        for (at, _) in self.text[from..to].match_indices(['B', 'E']) {
            let rest = &self.text[from + at..to];
            let Some(label) = ["BEGIN ", "END "].iter().find_map(|word| rest.strip_prefix(word)) else { continue };
            let opening = dashes(self.text[from..from + at].chars().rev());
            if opening == 0 || !is_label(label) {
                continue;
            }
            self.advance(from + at);
            // In the middle of a line, `BACK-END CERTIFICATE` is a name.
            let is_marker = self.before().trim_start_matches(DASHES).is_empty()
                || opening > 1 && dashes(label.trim_start_matches(is_label_letter).chars()) > 0;
            if is_marker && !self.is_in_comment() {
                let is_whole = self.text[..self.at].ends_with(HYPHENS) && rest.starts_with('E');
                return Err(if is_whole { PemError::NoBegin(self.line) } else { PemError::Marker(self.line) });
            }
        }
        self.advance(to);
        Ok(())
    }
}

/// Word processors make one dash of two hyphens.
const DASHES: [char; 6] = ['-', '\u{2010}', '\u{2011}', '\u{2013}', '\u{2014}', '\u{2212}'];

fn dashes(letters: impl Iterator<Item = char>) -> usize {
    letters.take_while(|letter| DASHES.contains(letter)).count()
}

fn is_label_letter(letter: char) -> bool {
    letter.is_ascii_uppercase() || letter.is_ascii_digit() || matches!(letter, ' ' | '#')
}

/// Whether a text begins with what a section may be called.
fn is_label(text: &str) -> bool {
    let label = &text[..text.find(|letter| !is_label_letter(letter)).unwrap_or(text.len())];
    label.split(' ').any(|word| ["CERTIFICATE", "KEY", "PARAMETERS", "REQUEST", "CRL"].contains(&word))
}

/// The length of a section whose first line is in a comment: up to its end, whether that is in a comment or not. A first
/// line alone is a line of text.
fn commented_out(text: &str) -> usize {
    let after = &text[BEGIN.len()..];
    let section = &after[..after.find(BEGIN).unwrap_or(after.len())];
    let line = section.find(['\n', '\r']).unwrap_or(section.len());
    let end = section.find(END).map(|end| end + END.len());
    let end = end.and_then(|end| Some(end + section[end..].find(HYPHENS)? + HYPHENS.len()));
    BEGIN.len() + end.unwrap_or(line)
}

/// The section that a text begins with, and where it ends.
fn section(text: &str, line: usize) -> Result<(Section, usize), PemError> {
    let after = &text[BEGIN.len()..];
    let label_end = after.find(HYPHENS).ok_or(PemError::Marker(line))?;
    let label = &after[..label_end];
    if !label.chars().all(is_label_letter) {
        return Err(PemError::Marker(line));
    }
    let body = &after[label_end + HYPHENS.len()..];
    let body_end = body.find(HYPHENS).ok_or(PemError::NoEnd(line))?;
    let end = body[body_end..].strip_prefix(END).and_then(|rest| rest.strip_prefix(label));
    let rest = end.and_then(|rest| rest.strip_prefix(HYPHENS)).ok_or(PemError::NoEnd(line))?;
    let body = &body[..body_end];
    if label == "TRUSTED CERTIFICATE" {
        return Err(PemError::Trusted(line));
    }
    let known = LABELS.iter().find(|(known, _)| *known == label).map_or(Kind::Other, |(_, kind)| *kind);
    // The older form of a key with a passphrase says so in a line of its own.
    let kind = if known != Kind::Other && body.contains("4,ENCRYPTED") { Kind::EncryptedKey } else { known };
    let der = match kind {
        Kind::Certificate | Kind::Pkcs8Key | Kind::RsaKey | Kind::EcKey => der(body, line)?,
        Kind::EncryptedKey | Kind::SshKey | Kind::Other => Vec::new(),
    };
    // Some authorities call such a bundle a CERTIFICATE.
    if ["PKCS7", "PKCS #7 SIGNED DATA", "CMS"].contains(&label) || is_pkcs7(&der) {
        return Err(PemError::Pkcs7("PEM"));
    }
    Ok((Section { kind, der, line }, text.len() - rest.len()))
}

/// Base64 with or without padding, in one line or in many.
fn der(body: &str, line: usize) -> Result<Vec<u8>, PemError> {
    const CONFIG: GeneralPurposeConfig =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    let der = GeneralPurpose::new(&STANDARD, CONFIG).decode(base64_of(body)).map_err(|_| PemError::NotBase64(line))?;
    if is_whole(&der) { Ok(der) } else { Err(PemError::Cut(line)) }
}

/// Without white space and escapes, as JSON and `.env` files have them: `\n`, `\r` and `\/`.
fn base64_of(body: &str) -> String {
    let mut kept = String::with_capacity(body.len());
    let mut is_escape = false;
    for letter in body.chars() {
        let is_line_end = is_escape && matches!(letter, 'n' | 'r');
        is_escape = letter == '\\';
        if !is_escape && !is_line_end && !letter.is_whitespace() {
            kept.push(letter);
        }
    }
    kept
}

/// Whether it is one sequence, of the length that it says.
fn is_whole(der: &[u8]) -> bool {
    matches!(element(der), Some((0x30, _, [])))
}

fn line_ends(text: &str) -> usize {
    text.bytes().filter(|byte| *byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A section with a sequence of one byte in it.
    fn section(byte: u8) -> String {
        let body = base64::engine::general_purpose::STANDARD.encode([0x30, 3, 2, 1, byte]);
        format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
    }

    /// The bytes of the sections that are found.
    fn found(text: &str) -> Result<Vec<u8>, PemError> {
        Ok(sections(text)?.iter().map(|section| section.der[4]).collect())
    }

    #[test]
    fn text_beside_a_section_may_say_anything() {
        for comment in [
            "subject=CN = BACK-END CA",
            "subject=CN = BACK-END CERTIFICATE AUTHORITY",
            "    friendlyName: FRONT-BEGIN KEY",
            "issuer=O = A--END KEY",
            "CN=WEEK\u{2013}END CERTIFICATE",
            "-END OF LIST",
            "-----END OF LIST-----",
            "# -----END CERTIFICATE-----",
            "# begins with -----BEGIN CERTIFICATE-----",
        ] {
            let text = format!("{comment}\n{}{comment}\n{}{comment}", section(1), section(2));
            assert_eq!(found(&text), Ok(vec![1, 2]), "{text}");
        }
    }

    #[test]
    fn a_section_in_a_comment_is_not_there() {
        let (old, good) = (section(1), section(2));
        let commented = |mark: &str| old.lines().map(|line| format!("{mark}{line}\n")).collect::<String>();
        for old in [
            commented("#"),
            commented("# "),
            commented("  #"),
            commented(";"),
            commented("// "),
            commented("#").replace('\n', "\r\n"),
            format!("# {old}"),
            format!("# old: {old}"),
            old.replace("-----BEGIN", "#-----BEGIN").replace("-----END", "#-----END"),
        ] {
            for text in [format!("{old}{good}"), format!("{good}{old}"), format!("{good}{old}{good}")] {
                let expected = vec![2; text.matches("-----BEGIN").count() - 1];
                assert_eq!(found(&text), Ok(expected), "{text}");
                assert_eq!(sections(&text).unwrap()[0].line, if text.starts_with(&old) { 4 } else { 1 }, "{text}");
            }
            assert_eq!(found(&old), Ok(vec![]), "{old}");
            let escaped = format!("{old}{good}").replace("\r\n", "\n").replace('\n', "\\n");
            assert_eq!(found(&escaped), Ok(vec![2]), "{escaped}");
        }
    }

    #[test]
    fn what_is_left_of_a_section_is_told() {
        let (one, two) = (section(1), section(2));
        for (damaged, error) in [
            (one.replace("-----BEGIN", "----BEGIN"), PemError::Marker(1)),
            (one.replace("-----BEGIN", "  -BEGIN"), PemError::Marker(1)),
            (one.replace("-----BEGIN", "ours: \u{2014}\u{2014}-BEGIN"), PemError::Marker(1)),
            (one.replace("-----BEGIN CERTIFICATE-----", ""), PemError::NoBegin(3)),
            (one.replace("-----BEGIN CERTIFICATE-----", "").replace('\n', " "), PemError::NoBegin(1)),
            (one.replace("-----END", "#-----END"), PemError::NotBase64(1)),
            (one.replace("-----END CERTIFICATE-----", ""), PemError::NoEnd(1)),
        ] {
            assert_eq!(found(&format!("{damaged}{two}")), Err(error), "{damaged}");
        }
    }
}

//! A tolerant parser for PEM certificates and keys.
//!
//! BEGIN and END markers are recognized anywhere in a line, because shells, YAML, JSON and `.env` files mangle
//! newlines. An incomplete section is rejected, unless it is commented out. rustls decodes each normalized section; its
//! errors are not shown, because they quote the input.

use thiserror::Error;
use tokio_rustls::rustls::pki_types::pem::{PemObject as _, SectionKind};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::der::{element, is_pkcs7};

/// One section of a PEM file. It must not be printed, since it may be a key.
pub enum Section {
    /// A certificate.
    Certificate(CertificateDer<'static>),
    /// A private key, or the reason why it cannot be used.
    Key(Result<PrivateKeyDer<'static>, &'static str>),
    /// Anything else, such as parameters of a curve.
    Other,
}

/// An invalid PEM file. No variant includes part of the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PemError {
    /// The file is DER or PKCS #12.
    #[error(
        "the file is binary (DER or PKCS #12), and PEM is needed: convert it with `openssl x509`, `openssl pkey` \
         or `openssl pkcs12 -nodes`"
    )]
    Binary,
    /// The file is base64-encoded PEM, as under `data` in a Kubernetes Secret.
    #[error("the file is base64-encoded PEM: decode it with `base64 -d`")]
    EncodedTwice,
    /// A BEGIN or END line with missing characters.
    #[error("line {0}: a BEGIN or END line is damaged: it needs five hyphens at both ends")]
    Marker(usize),
    /// An END line without a BEGIN line.
    #[error("line {0}: an END line has no BEGIN line before it")]
    NoBegin(usize),
    /// A section without an END line.
    #[error("line {0}: this section has no END line of the same kind")]
    NoEnd(usize),
    /// Characters that are not base64.
    #[error("line {0}: this section is damaged: it has characters that are not base64")]
    NotBase64(usize),
    /// A section is truncated or has trailing data.
    #[error("line {0}: this section is damaged: it is truncated or has extra data")]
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

/// Parses the sections of a PEM file, each with the number of its first line.
///
/// # Errors
/// Fails if a section is damaged or incomplete.
pub fn sections(text: &str) -> Result<Vec<(usize, Section)>, PemError> {
    if text.trim_start_matches(['\u{feff}', ' ', '\n', '\r', '\t']).starts_with(BEGIN_ENCODED) {
        return Err(PemError::EncodedTwice);
    }

    let mut found = Vec::new();
    let mut cursor = Cursor { text, at: 0, line: 1, line_start: 0 };
    while let Some(gap) = text[cursor.at..].find(BEGIN) {
        let begin = cursor.at + gap;
        cursor.pass_text(begin)?;
        let end = if cursor.is_in_comment() {
            begin + commented_out(&text[begin..])
        } else {
            let (section, length) = section(&text[begin..], cursor.line)?;
            found.push((cursor.line, section));
            begin + length
        };
        cursor.advance(end);
    }

    cursor.pass_text(text.len())?;
    Ok(found)
}

/// The parser's position in the text.
struct Cursor<'a> {
    text: &'a str,
    at: usize,
    /// The line number, starting at 1.
    line: usize,
    /// Offset of the start of the line. An escaped `\n` also starts a line.
    line_start: usize,
}

impl Cursor<'_> {
    fn advance(&mut self, to: usize) {
        let passed = &self.text[self.at..to];
        self.line += passed.matches('\n').count();
        let ends = [passed.rfind(['\n', '\r']).map(|at| at + 1), passed.rfind("\\n").map(|at| at + 2)];
        if let Some(end) = ends.into_iter().flatten().max() {
            self.line_start = self.at + end;
        }
        self.at = to;
    }

    /// Returns the current line up to the cursor, without leading indentation and quotes.
    fn before(&self) -> &str {
        self.text[self.line_start..self.at].trim_start_matches([' ', '\t', '\u{feff}', '"', '\''])
    }

    fn is_in_comment(&self) -> bool {
        ["#", ";", "//"].iter().any(|mark| self.before().starts_with(mark))
    }

    /// Skips the text between sections. Fails if it contains a stray or damaged marker.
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
                || opening > 1 && dashes(label.trim_start_matches(is_label_char).chars()) > 0;
            if is_marker && !self.is_in_comment() {
                let is_whole = self.text[..self.at].ends_with(HYPHENS) && rest.starts_with('E');
                return Err(if is_whole { PemError::NoBegin(self.line) } else { PemError::Marker(self.line) });
            }
        }

        self.advance(to);
        Ok(())
    }
}

/// Hyphens and dashes. Word processors replace two hyphens with a dash.
const DASHES: [char; 6] = ['-', '\u{2010}', '\u{2011}', '\u{2013}', '\u{2014}', '\u{2212}'];

fn dashes(chars: impl Iterator<Item = char>) -> usize {
    chars.take_while(|ch| DASHES.contains(ch)).count()
}

fn is_label_char(ch: char) -> bool {
    ch.is_ascii_uppercase() || ch.is_ascii_digit() || matches!(ch, ' ' | '#')
}

/// Returns true if the text starts with a PEM label.
fn is_label(text: &str) -> bool {
    let label = &text[..text.find(|ch| !is_label_char(ch)).unwrap_or(text.len())];
    label.split(' ').any(|word| ["CERTIFICATE", "KEY", "PARAMETERS", "REQUEST", "CRL"].contains(&word))
}

/// Returns the length of a section whose BEGIN line is commented out. It extends to the END marker, even if that is not
/// commented out. Without an END marker, it is only the first line.
fn commented_out(text: &str) -> usize {
    let after = &text[BEGIN.len()..];
    let section = &after[..after.find(BEGIN).unwrap_or(after.len())];
    let line = section.find(['\n', '\r']).unwrap_or(section.len());
    let end = section.find(END).map(|end| end + END.len());
    let end = end.and_then(|end| Some(end + section[end..].find(HYPHENS)? + HYPHENS.len()));
    BEGIN.len() + end.unwrap_or(line)
}

/// Parses the section at the start of `text`, and returns it with its length.
fn section(text: &str, line: usize) -> Result<(Section, usize), PemError> {
    let after = &text[BEGIN.len()..];
    let label_end = after.find(HYPHENS).ok_or(PemError::Marker(line))?;
    let label = &after[..label_end];
    if !label.chars().all(is_label_char) {
        return Err(PemError::Marker(line));
    }
    let body = &after[label_end + HYPHENS.len()..];
    let body_end = body.find(HYPHENS).ok_or(PemError::NoEnd(line))?;
    let end = body[body_end..].strip_prefix(END).and_then(|rest| rest.strip_prefix(label));
    let rest = end.and_then(|rest| rest.strip_prefix(HYPHENS)).ok_or(PemError::NoEnd(line))?;
    Ok((decode(label, &body[..body_end], line)?, text.len() - rest.len()))
}

fn decode(label: &str, body: &str, line: usize) -> Result<Section, PemError> {
    const ENCRYPTED: &str = "has a passphrase: remove it with `openssl pkey`";
    const FOR_SSH: &str = "is in the format of ssh-keygen: convert it with `ssh-keygen -p -m PEM`";

    let label = match label {
        "CERTIFICATE" | "X509 CERTIFICATE" => "CERTIFICATE",
        "TRUSTED CERTIFICATE" => return Err(PemError::Trusted(line)),
        "PKCS7" | "PKCS #7 SIGNED DATA" | "CMS" => return Err(PemError::Pkcs7("PEM")),
        "OPENSSH PRIVATE KEY" => return Ok(Section::Key(Err(FOR_SSH))),
        "ENCRYPTED PRIVATE KEY" => return Ok(Section::Key(Err(ENCRYPTED))),
        "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY" => label,
        _ => return Ok(Section::Other),
    };
    // The legacy format marks an encrypted key with a `Proc-Type` header.
    if body.contains("4,ENCRYPTED") {
        return Ok(Section::Key(Err(ENCRYPTED)));
    }

    let clean = format!("{BEGIN}{label}{HYPHENS}\n{}\n{END}{label}{HYPHENS}\n", base64_of(body));
    let (kind, der) = <(SectionKind, Vec<u8>)>::from_pem_slice(clean.as_bytes()).or(Err(PemError::NotBase64(line)))?;
    // The content must be exactly one DER sequence.
    let Some((0x30, _, [])) = element(&der) else { return Err(PemError::Cut(line)) };
    // Some CAs label a PKCS #7 bundle as CERTIFICATE.
    if is_pkcs7(&der) {
        return Err(PemError::Pkcs7("PEM"));
    }

    let key = PrivateKeyDer::from_pem(kind, der.clone());
    Ok(key.map_or_else(|| Section::Certificate(der.into()), |key| Section::Key(Ok(key))))
}

/// Removes white space, and the escapes of JSON and `.env` files: `\n`, `\r` and `\/`.
fn base64_of(body: &str) -> String {
    let mut kept = String::with_capacity(body.len());
    let mut is_escape = false;
    for ch in body.chars() {
        let is_line_end = is_escape && matches!(ch, 'n' | 'r');
        is_escape = ch == '\\';
        if !is_escape && !is_line_end && !ch.is_whitespace() {
            kept.push(ch);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;

    use super::*;

    /// Returns a section whose DER sequence contains one byte.
    fn section(byte: u8) -> String {
        let body = base64::engine::general_purpose::STANDARD.encode([0x30, 3, 2, 1, byte]);
        format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
    }

    /// Returns that byte for each parsed section.
    fn found(text: &str) -> Result<Vec<u8>, PemError> {
        let byte = |(_, section)| if let Section::Certificate(der) = section { der[4] } else { 0 };
        Ok(sections(text)?.into_iter().map(byte).collect())
    }

    #[test]
    fn text_between_sections_is_ignored() {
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
    fn a_commented_out_section_is_ignored() {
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
                assert_eq!(sections(&text).unwrap()[0].0, if text.starts_with(&old) { 4 } else { 1 }, "{text}");
            }
            assert_eq!(found(&old), Ok(vec![]), "{old}");
            let escaped = format!("{old}{good}").replace("\r\n", "\n").replace('\n', "\\n");
            assert_eq!(found(&escaped), Ok(vec![2]), "{escaped}");
        }
    }

    #[test]
    fn an_incomplete_section_is_rejected() {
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

//! The byte stream of a connection, with an incremental RESP parser and a size limit for replies.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use redis::{Parser, RedisResult, Value};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, ReadBuf};

/// Maximum size of a reply in bytes, to bound memory use. The largest expected reply is INFO, at about 8 KiB.
pub(super) const MAX_VALUE: usize = 64 * 1024;

/// A TCP, TLS or Unix socket stream.
pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A stream and its parser state.
pub(super) struct Wire {
    pub(super) stream: BufReader<Box<dyn Duplex>>,
    parser: Parser,
    /// True if the parser needs more bytes. It is not run until some arrive, because most polls find none.
    needs_input: bool,
    /// Bytes that were read since the last value.
    used: usize,
    first_byte: Option<u8>,
}

impl Wire {
    pub(super) fn new(stream: impl Duplex + 'static) -> Self {
        // The buffer holds a few replies. During a burst, the parser's larger reads bypass it.
        let stream = BufReader::with_capacity(1024, Box::new(stream) as _);
        Self { stream, parser: Parser::new(), needs_input: true, used: 0, first_byte: None }
    }

    /// Returns true if the peer's first byte was a TLS alert, which means that it expects TLS.
    pub(super) fn wants_tls(&self) -> bool {
        const ALERT: u8 = 0x15;
        self.first_byte == Some(ALERT)
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    /// Reads the next value. This is cancel safe.
    pub(super) async fn value(&mut self) -> RedisResult<Value> {
        poll_fn(|cx| self.poll_value(cx)).await
    }

    pub(super) fn poll_value(&mut self, cx: &mut Context<'_>) -> Poll<RedisResult<Value>> {
        if self.needs_input {
            let bytes = ready!(Pin::new(&mut self.stream).poll_fill_buf(cx))?;
            self.first_byte = self.first_byte.or(bytes.first().copied());
        }
        let mut reader = Reader { stream: &mut self.stream, used: &mut self.used, cx, is_pending: false };
        let parsed = self.parser.parse_value(&mut reader);
        self.needs_input = reader.is_pending && parsed.is_err();
        if self.needs_input {
            return Poll::Pending;
        }
        self.used = 0;
        Poll::Ready(parsed)
    }
}

/// A non-blocking [`io::Read`] adapter for the stream.
struct Reader<'a, 'b> {
    stream: &'a mut BufReader<Box<dyn Duplex>>,
    used: &'a mut usize,
    cx: &'a mut Context<'b>,
    is_pending: bool,
}

impl io::Read for Reader<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if *self.used >= MAX_VALUE {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a reply is larger than 64 KiB"));
        }
        let mut buffer = ReadBuf::new(buffer);
        self.is_pending = Pin::new(&mut *self.stream).poll_read(self.cx, &mut buffer)?.is_pending();
        *self.used += buffer.filled().len();
        if self.is_pending { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(buffer.filled().len()) }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// A reply of each RESP2 type, with line breaks and a multi-byte character inside of strings.
    const REPLIES: [&str; 10] = [
        "+OK\r\n",
        "-NOSCRIPT No matching script. Please use EVAL.\r\n",
        ":-1234567890123\r\n",
        "$-1\r\n",
        "$0\r\n\r\n",
        "$21\r\n# Server\r\nrun_id:é\r\n\r\n",
        "*-1\r\n",
        "*0\r\n",
        "*3\r\n$7\r\nmessage\r\n$4\r\nlock\r\n$2\r\n42\r\n",
        "*4\r\n:1\r\n*2\r\n$5\r\nowner\r\n$-1\r\n-ERR nested\r\n+end\r\n",
    ];

    /// Delivers [`REPLIES`] in these parts, and checks that each is returned with its last byte.
    async fn assert_parsed<'a>(parts: impl IntoIterator<Item = &'a [u8]>) {
        let (ours, mut theirs) = tokio::io::duplex(MAX_VALUE);
        let mut wire = Wire::new(ours);
        let mut replies = REPLIES.iter().peekable();
        let mut unparsed = 0;
        for part in parts {
            theirs.write_all(part).await.unwrap();
            unparsed += part.len();

            while let Some(reply) = replies.next_if(|reply| reply.len() <= unparsed) {
                let expected = redis::parse_redis_value(reply.as_bytes()).unwrap();
                assert_eq!(wire.value().now_or_never().map(Result::unwrap), Some(expected), "{reply:?} after {part:?}");
                unparsed -= reply.len();
            }
            assert!(wire.value().now_or_never().is_none(), "{:?} after {part:?}", replies.peek());
        }
        assert_eq!(replies.next(), None);
    }

    /// The `redis` crate does not document that its parser can resume after `WouldBlock`.
    #[tokio::test]
    async fn replies_can_be_split_at_every_byte() {
        let bytes = REPLIES.concat().into_bytes();
        // Tokio's cooperative scheduling would otherwise make a read pending although bytes have arrived.
        tokio::task::unconstrained(async {
            for at in 1..bytes.len() {
                assert_parsed([&bytes[..at], &bytes[at..]]).await;
            }
            for size in 1..=bytes.len() {
                assert_parsed(bytes.chunks(size)).await;
            }
        })
        .await;
    }

    #[tokio::test]
    async fn the_size_limit_applies_to_each_reply() {
        let (ours, mut theirs) = tokio::io::duplex(4 * MAX_VALUE);
        let mut wire = Wire::new(ours);
        for size in [MAX_VALUE / 2, MAX_VALUE / 2, MAX_VALUE / 2, 3 * MAX_VALUE] {
            theirs.write_all(format!("${size}\r\n{}\r\n", "x".repeat(size)).as_bytes()).await.unwrap();
            assert_eq!(wire.value().await.is_ok(), size < MAX_VALUE);
        }
    }
}

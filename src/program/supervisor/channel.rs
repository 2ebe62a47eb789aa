//! A socket pair between the wrapper and its watchdog or reaper. It preserves packet boundaries, and each side detects
//! when the other has closed its end.

use std::fs::File;
use std::io::{self, BufReader, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};

use rustix::cmsg_space;
use rustix::io::Errno;
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, SocketFlags, SocketType, recvmsg, sendmsg, socketpair,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::AsyncWriteExt as _;
use tokio::io::unix::AsyncFd;
use tokio::net::unix::pipe::pipe;

/// The maximum packet size. The largest packet is a pending release with many Redis nodes.
const MAX_PACKET: usize = 64 * 1024;

/// One end of the socket pair.
#[derive(Debug)]
pub(super) struct Channel(AsyncFd<OwnedFd>);

impl Channel {
    /// Creates a socket pair, and returns this process's end and the end for the other process.
    pub(super) fn pair() -> io::Result<(Self, OwnedFd)> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let (ours, theirs) = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None)?;
        Ok((Self::new(ours)?, theirs))
    }

    /// Wraps one end of a socket pair. Must be called inside a tokio runtime.
    pub(super) fn new(socket: OwnedFd) -> io::Result<Self> {
        #[expect(deprecated, reason = "an OwnedFd keeps its descriptor open, and the replacement is an unsafe fn")]
        Ok(Self(AsyncFd::new(socket)?))
    }

    /// Sends a packet with an optional file descriptor. Fails immediately if the socket buffer is full, because a
    /// reader that is several packets behind is hung.
    pub(super) fn send(&self, packet: &impl Serialize, descriptor: Option<BorrowedFd<'_>>) -> io::Result<()> {
        let bytes = serde_json::to_vec(packet).map_err(io::Error::other)?;
        let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        if descriptor.is_some() && !control.push(SendAncillaryMessage::ScmRights(descriptor.as_slice())) {
            return Err(io::Error::other("no room for a descriptor"));
        }
        sendmsg(self.0.get_ref(), &[IoSlice::new(&bytes)], &mut control, SendFlags::NOSIGNAL)?;
        Ok(())
    }

    /// Sends a message that may exceed a packet. The packet carries a pipe, which a background task fills.
    pub(super) fn send_large(&self, message: &impl Serialize) -> io::Result<()> {
        let bytes = serde_json::to_vec(message)?;
        let (mut writer, reader) = pipe()?;
        self.send(&(), Some(reader.into_blocking_fd()?.as_fd()))?;
        tokio::spawn(async move { writer.write_all(&bytes).await });
        Ok(())
    }

    /// Receives a message from [`Channel::send_large`], and blocks the thread until it is complete.
    pub(super) async fn receive_large<T: DeserializeOwned>(&self) -> io::Result<T> {
        let Some(((), Some(pipe))) = self.receive_with().await? else { return Err(io::ErrorKind::BrokenPipe.into()) };
        Ok(serde_json::from_reader(BufReader::new(File::from(pipe)))?)
    }

    /// Waits for the next packet. Returns `None` if the other end is closed. Cancel safe.
    pub(super) async fn receive<T: DeserializeOwned>(&self) -> io::Result<Option<T>> {
        Ok(self.receive_with().await?.map(|(packet, _)| packet))
    }

    /// Works like [`Channel::receive`], and also returns the packet's file descriptor, if any.
    pub(super) async fn receive_with<T: DeserializeOwned>(&self) -> io::Result<Option<(T, Option<OwnedFd>)>> {
        loop {
            let mut guard = self.0.readable().await?;
            match read(self.0.get_ref().as_fd()) {
                Ok((packet, _)) if packet.is_empty() => return Ok(None),
                Ok((packet, descriptor)) => return Ok(Some((serde_json::from_slice(&packet)?, descriptor))),
                Err(Errno::AGAIN) => guard.clear_ready(),
                // The other end has closed with a packet unread. Linux reports that once, ahead of the packets that
                // still wait here, such as the child's exit status.
                Err(Errno::CONNRESET) => {}
                Err(Errno::PIPE) => return Ok(None),
                Err(errno) => return Err(errno.into()),
            }
        }
    }
}

/// Reads the next packet and its file descriptor. The packet is empty if the other end is closed.
pub(super) fn read(socket: BorrowedFd<'_>) -> rustix::io::Result<(Vec<u8>, Option<OwnedFd>)> {
    let mut packet = vec![0; MAX_PACKET];
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let length = recvmsg(socket, &mut [IoSliceMut::new(&mut packet)], &mut control, RecvFlags::CMSG_CLOEXEC)?.bytes;
    let descriptor = match control.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(mut descriptors)) => descriptors.next(),
        _ => None,
    };
    packet.truncate(length);
    Ok((packet, descriptor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn packets_arrive_although_their_sender_closed_with_a_packet_unread() {
        let (wrapper, socket) = Channel::pair().unwrap();
        let watchdog = Channel::new(socket).unwrap();
        watchdog.send(&"ended", None).unwrap();
        watchdog.send(&"finished", None).unwrap();
        wrapper.send(&"an order that comes too late", None).unwrap();
        drop(watchdog);
        for expected in [Some("ended"), Some("finished"), None] {
            assert_eq!(wrapper.receive::<String>().await.unwrap().as_deref(), expected);
        }
    }
}

//! The path of the control socket, for the server and its clients.

use std::{
    fs, io,
    os::fd::AsRawFd,
    path::{Path, PathBuf},
};

/// The name of the socket in the data directory.
pub const SOCKET_FILE: &str = "control.sock";

/// A path by which the socket at `path` is bound and connected to however long that is: the address of a
/// socket has room for some 100 bytes. It holds for as long as the folder that comes with it is open.
///
/// # Errors
/// `InvalidInput` where there is none: its name alone is too long, or this is not Linux.
pub fn within_reach(path: &Path) -> io::Result<(PathBuf, Option<fs::File>)> {
    let fits = std::os::unix::net::SocketAddr::from_pathname;
    let too_long = match fits(path) {
        Ok(_) => return Ok((path.to_owned(), None)),
        Err(error) => error,
    };
    if cfg!(target_os = "linux")
        && let (Some(dir), Some(name)) = (path.parent(), path.file_name())
    {
        let dir = fs::File::open(dir)?;
        let short = Path::new("/proc/self/fd").join(dir.as_raw_fd().to_string());
        let short = short.join(name);
        fits(&short)?;
        return Ok((short, Some(dir)));
    }
    Err(too_long)
}

//! How the C library gets memory and resolves names.

/// Has all threads share one heap. The C library of most Linux systems otherwise gives each a heap of its
/// own, and none gives back what it once used: a sixth of what an idle node has for itself.
///
/// To be called before there are other threads.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub fn share_one_heap() {
    #[allow(unsafe_code, reason = "there is no other way to tell the C library")]
    // SAFETY: `mallopt` takes two integers, and no other thread runs yet that could allocate meanwhile.
    let taken = unsafe { libc::mallopt(libc::M_ARENA_MAX, 1) };
    debug_assert_eq!(taken, 1, "mallopt refuses M_ARENA_MAX");
}

/// Other C libraries have one heap anyway.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub fn share_one_heap() {}

/// Keeps a static build to the lookups that glibc 2.34 and later has built in. The NSS modules that nsswitch.conf
/// names belong to the system's own glibc, and are not safe to load into another.
pub fn resolve_without_modules() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[allow(unsafe_code, reason = "there is no other way to tell the C library")]
    if cfg!(target_feature = "crt-static") {
        unsafe extern "C" {
            fn __nss_configure_lookup(
                database: *const libc::c_char,
                services: *const libc::c_char,
            ) -> libc::c_int;
        }
        for (database, services) in [
            (c"hosts", c"files dns"),
            (c"passwd", c"files"),
            (c"group", c"files"),
        ] {
            // SAFETY: this is the signature in nss.h, and both strings are static and end in a zero byte.
            unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
        }
    }
}

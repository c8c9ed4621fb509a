//! How the C library gets memory and resolves names.

/// Makes all threads share one heap. By default glibc gives each thread its own heap, and those never release
/// memory they once used. That costs a sixth of an idle node's private memory.
///
/// Call this before any other thread starts.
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

/// Restricts a static build to the lookups built into glibc 2.34 and later. The NSS modules that nsswitch.conf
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

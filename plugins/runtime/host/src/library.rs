//! The process that loads a shared library for one call, so that its code never runs inside the node.
//!
//! Each tool is a C function `char *tool(const char *parameters)`, with JSON in and out.

use std::{
    error::Error,
    ffi::{CStr, CString, OsStr, OsString, c_char},
    io::Write,
    process::ExitCode,
};

/// The first command-line argument that makes the program act as the library loader.
pub(crate) const ARGUMENT: &str = "--call-plugin-library";

/// Makes the call if this process was started for one. A program that hosts plugins calls this first in `main`.
#[must_use]
pub fn run_if_asked() -> Option<ExitCode> {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let [first, library, function] = arguments.as_slice() else {
        return None;
    };
    (first == ARGUMENT).then(|| match call(library, function) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}", error.source().unwrap_or(&*error));
            ExitCode::FAILURE
        }
    })
}

#[allow(unsafe_code, reason = "it calls a C function")]
fn call(library: &OsStr, function: &OsStr) -> Result<(), Box<dyn Error>> {
    let parameters = CString::new(std::io::read_to_string(std::io::stdin())?)?;
    // SAFETY: the signature is the plugin ABI. A library that breaks it harms only this sandboxed process.
    unsafe {
        let library = libloading::Library::new(library)?;
        let tool = library.get::<unsafe extern "C" fn(*const c_char) -> *const c_char>(
            function.as_encoded_bytes(),
        )?;
        let result = tool(parameters.as_ptr());
        if result.is_null() {
            return Err("the function returned no result".into());
        }
        Ok(std::io::stdout().write_all(CStr::from_ptr(result).to_bytes())?)
    }
}

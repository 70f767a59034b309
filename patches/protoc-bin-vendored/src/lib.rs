//! Stands in for the crate of this name in the build script of ractor_cluster.
//!
//! The original contains eight builds of `protoc`, with 93 MB. Here the build script is its own compiler: it is given
//! its own path, prost-build starts it a second time with the arguments of `protoc`, and that process parses in Rust.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs, process};

/// The path of the running build script. If that was started as the compiler, this compiles and ends the process.
///
/// # Errors
/// If a file cannot be read, parsed or written.
pub fn protoc_bin_path() -> Result<PathBuf, Box<dyn Error>> {
    let (mut output, mut folders, mut files) = (None, Vec::new(), Vec::new());
    let mut arguments = env::args_os().skip(1);
    while let Some(argument) = arguments.next() {
        match argument.to_str() {
            Some("-o") => output = arguments.next(),
            Some("-I") => folders.extend(arguments.next()),
            Some("--include_imports" | "--include_source_info") => {}
            _ => files.push(argument),
        }
    }
    // Cargo starts a build script without arguments.
    let Some(output) = output else {
        return Ok(env::current_exe()?);
    };
    let mut compiler = protox::Compiler::new(folders)?;
    compiler.include_imports(true).include_source_info(true);
    fs::write(
        output,
        compiler.open_files(files)?.encode_file_descriptor_set(),
    )?;
    process::exit(0)
}

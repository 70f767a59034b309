//! Stands in for the crate of this name in the build script of raft-proto, with only the calls that this script makes.
//!
//! The original runs a `protoc` of version 3, and has none for macOS on ARM. This one parses in Rust.

use std::error::Error;
use std::fs;
use std::path::PathBuf;

/// Writes a Rust module for each `.proto` file of a folder to `$OUT_DIR/protos`, and a `mod.rs` that lists them.
#[derive(Debug, Default)]
pub struct Builder {
    folder: PathBuf,
}

impl Builder {
    /// A builder without a folder.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the folder.
    pub fn search_dir_for_protos(&mut self, folder: &str) -> &mut Self {
        self.folder = folder.into();
        self
    }

    /// Does nothing: raft-proto imports only files that are built into the parser.
    pub fn includes(&mut self, _folders: &[String]) -> &mut Self {
        self
    }

    /// Does nothing, for the same reason.
    pub fn include_google_protos(&mut self) -> &mut Self {
        self
    }

    /// Writes the modules.
    ///
    /// # Panics
    /// If a file cannot be read, parsed or written.
    pub fn generate(&self) {
        if let Err(error) = self.write() {
            panic!("cannot generate code for {:?}: {error}", self.folder);
        }
    }

    fn write(&self) -> Result<(), Box<dyn Error>> {
        #[allow(clippy::disallowed_methods, reason = "Cargo sets it for build scripts")]
        let target = PathBuf::from(std::env::var("OUT_DIR")?).join("protos");
        fs::create_dir_all(&target)?;
        let mut generator = protobuf_codegen_pure::Codegen::new();
        let mut modules = String::new();
        for entry in fs::read_dir(&self.folder)? {
            let file = entry?.path();
            let name = file.file_stem().unwrap_or_default().display();
            modules += &format!("pub mod {name};\n");
            generator.input(&file);
        }
        generator.include(&self.folder).out_dir(&target).run()?;
        Ok(fs::write(target.join("mod.rs"), modules)?)
    }
}

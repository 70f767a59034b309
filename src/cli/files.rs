//! `crane files`: uploads and downloads the files that inputs and outputs name.

mod source;

use std::fs::File;
use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use crane_client::Download;
use crane_core::file::{FileId, files_in};

use super::failure::Failure;
use super::session::Access;
use super::target::Place;
use crate::output;

pub(super) use source::Source;

/// Upload and download files
#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  crane files put invoice.pdf\n  \
    crane run plan.yaml --input scan=\"$(crane files put invoice.pdf)\"\n  \
    crane files get 5f0c9a41d27e4b6f8a3c1e7d90b2f4a6 report.pdf\n\n\
    `crane run --file scan=invoice.pdf` uploads a file and starts the run in one step.")]
pub(super) enum Command {
    /// Upload a file, and print the value that stands for it in an input
    ///
    /// The file is kept as long as a run names it, and for a day without one.
    Put(Put),
    /// Download a file
    Get(Get),
}

#[derive(Debug, Args)]
pub(super) struct Put {
    /// The file
    #[arg(value_name = "PATH")]
    path: PathBuf,

    /// Its name in Crane [default: the last part of PATH]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Its media type, such as image/png [default: guessed from the name]
    #[arg(long = "type", value_name = "TYPE", value_parser = media_type)]
    media_type: Option<String>,

    /// The tenant whose runs may read it, on a node with `[tenants]` [default: the runs without the tenant label]
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct Get {
    /// The id of the file, or JSON that names one file, such as the result of a run
    #[arg(value_name = "ID", value_parser = file_id)]
    id: FileId,

    /// Where to save it [default: standard output]
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,

    #[command(flatten)]
    place: Place,
}

fn media_type(text: &str) -> Result<String, &'static str> {
    let is_printable = text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    match is_printable && text.contains('/') {
        true => Ok(text.to_owned()),
        false => Err("write a media type such as application/pdf"),
    }
}

fn file_id(text: &str) -> Result<FileId, String> {
    match Vec::from_iter(files_in(text)).as_slice() {
        [] => text.parse().map_err(|_| {
            "give the 32 hexadecimal digits of the \"id\" in a {\"$file\": ...} value, or the whole value".to_owned()
        }),
        [only] => Ok(*only),
        [first, ..] => Err(format!(
            "it names several files; give the id of one, such as {first}"
        )),
    }
}

/// Executes one of the commands.
pub(super) async fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Put(arguments) => put(arguments).await?,
        Command::Get(arguments) => get(arguments).await?,
    }
    Ok(0)
}

async fn put(arguments: Put) -> Result<(), Failure> {
    let source = Source::open(&arguments.path, arguments.name, arguments.media_type)?;
    let target = arguments.place.find()?;
    let uploaded = target.open(Access::Create, async |connection| {
        source
            .upload(&connection.client, arguments.tenant.clone())
            .await
    });
    Ok(output::print_data(&uploaded.await?.to_value().to_string())?)
}

async fn get(Get { id, path, place }: Get) -> Result<(), Failure> {
    if path.is_none() && std::io::stdout().is_terminal() {
        return Err(Failure::usage(
            "a file is not written to a terminal; add the PATH to save it to, or redirect the output",
        ));
    }
    let target = place.find()?;
    let downloaded = target.open(Access::Read, async |connection| {
        let mut download = connection.client.download(id).await?;
        if let Some(path) = &path {
            return save(download, path).await;
        }
        while let Some(piece) = download.next().await?
            && output::print_bytes(&piece)?
        {}
        Ok(())
    });
    downloaded.await
}

/// Writes beside the path and renames at the end, so that a broken download neither looks whole nor replaces a file.
async fn save(mut download: Download, path: &Path) -> Result<(), Failure> {
    let failed = |error| Failure::failed(format!("cannot write {}: {error}", path.display()));
    // A rename would replace a link, a device or a pipe instead of writing to it.
    let is_special = path.symlink_metadata().is_ok_and(|found| !found.is_file());
    let (mut file, unfinished) = match is_special {
        true => (File::create(path).map_err(failed)?, None),
        false => {
            let folder = path.parent().unwrap_or(path);
            let beside = tempfile::Builder::new().make_in(folder, |path| File::create_new(path));
            let (file, unfinished) = beside.map_err(failed)?.into_parts();
            (file, Some(unfinished))
        }
    };
    while let Some(piece) = download.next().await? {
        file.write_all(&piece).map_err(failed)?;
    }
    match unfinished {
        Some(unfinished) => unfinished
            .persist(path)
            .map_err(|error| failed(error.error)),
        None => Ok(()),
    }
}

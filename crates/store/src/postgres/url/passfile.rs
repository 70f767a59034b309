//! Password files, with lines of `host:port:database:user:password`.

use std::path::Path;

use tokio_postgres::Config;

use crate::Error;

/// The password of the first line that matches one of the hosts.
pub(crate) fn password(path: &Path, config: &Config) -> Result<Option<String>, Error> {
    let text = std::fs::read_to_string(path).map_err(|error| {
        Error::Unsuitable(format!("cannot read passfile {}: {error}", path.display()).into())
    })?;
    let user = config.get_user().unwrap_or_default();
    let database = config.get_dbname().unwrap_or(user);
    let servers = super::servers(config);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    Ok(lines.map(fields).find_map(|fields| {
        let fits = |(host, port): &(String, u16)| {
            let is_socket = host.starts_with('/') && fields[0] == "localhost";
            let host = if is_socket { "localhost" } else { host };
            let wanted = [host, &port.to_string(), database, user];
            let mut pairs = fields.iter().zip(wanted);
            pairs.all(|(field, wanted)| field == "*" || field == wanted)
        };
        fields.get(4).filter(|_| servers.iter().any(fits)).cloned()
    }))
}

fn fields(line: &str) -> Vec<String> {
    let (mut fields, mut field, mut chars) = (Vec::new(), String::new(), line.chars());
    while let Some(character) = chars.next() {
        match character {
            '\\' => field.extend(chars.next()),
            ':' => fields.push(std::mem::take(&mut field)),
            other => field.push(other),
        }
    }
    fields.push(field);
    fields
}

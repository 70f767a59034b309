//! Invalid settings: each error has the name and the place, and all are reported together.

use super::{Origin, read};

/// A file, the start of the error, and a part of its text.
const IN_FILE: &[(&str, &str, &str)] = &[
    // unknown
    (
        "[api]\nlsten = \"127.0.0.1:1\"",
        "crane.toml:2: unknown setting \"api.lsten\"",
        "did you mean \"api.listen\"?",
    ),
    (
        "[apis]\nlisten = \"127.0.0.1:1\"",
        "crane.toml:1: unknown section [apis]",
        "did you mean [api]?",
    ),
    ("[apis]", "crane.toml:1: unknown section [apis]", ""),
    (
        "[console]\nseeds = []",
        "crane.toml:1: unknown section [console]",
        "the sections are node, api, limits",
    ),
    (
        "listen = \"127.0.0.1:1\"",
        "crane.toml:1: unknown setting \"listen\"",
        "",
    ),
    (
        "[tools]\nallow_private = true",
        "crane.toml:2: unknown setting \"tools.allow_private\"",
        "",
    ),
    (
        "[tools.htpp]\nallow_private = true",
        "crane.toml:1: unknown section [tools.htpp]",
        "did you mean [tools.http]?",
    ),
    (
        "[tools.echo]",
        "crane.toml:1: unknown section [tools.echo]",
        "",
    ),
    (
        "api.listn = \"x\"",
        "crane.toml:1: unknown setting \"api.listn\"",
        "",
    ),
    // of another type
    (
        "api = 3",
        "crane.toml:1: \"api\" is a section",
        "write it as [api]",
    ),
    (
        "[api]\nlisten = 8080",
        "crane.toml:2: api.listen",
        "must be a string in quotes, got 8080",
    ),
    (
        "[api.listen]\nport = 1",
        "crane.toml:1: api.listen",
        "must be a string in quotes, got a table",
    ),
    (
        "[api]\nmax_connections = \"100\"",
        "crane.toml:2: api.max_connections",
        "must be a whole number from 1 to 1000000, got \"100\"",
    ),
    (
        "[api]\nmax_connections = 1.5",
        "crane.toml:2: api.max_connections",
        "a number with a fraction",
    ),
    (
        "[api]\ntokens = \"s3cret\"",
        "crane.toml:2: api.tokens",
        "must be a list of strings, such as [\"a\", \"b\"], got a string",
    ),
    (
        "[api]\ntokens = [1]",
        "crane.toml:2: api.tokens",
        "got a member 1",
    ),
    (
        "[api]\nrequest_timeout = 30",
        "crane.toml:2: api.request_timeout",
        "a duration with its unit",
    ),
    (
        "[api]\ninsecure_no_auth = \"true\"",
        "crane.toml:2: api.insecure_no_auth",
        "must be true or false",
    ),
    (
        "[limits]\nsteps = 99999999999999999999",
        "crane.toml:2: limits.steps",
        "more than 64 bits",
    ),
    (
        "[store]\nretention_age = 2024-01-01",
        "crane.toml:2: store.retention_age",
        "got a date",
    ),
    (
        "[store]\naccept_corruption = 1",
        "crane.toml:2: store.accept_corruption",
        "must be true or false",
    ),
    ("[node]\ndata = []", "crane.toml:2: node.data", "got a list"),
    // out of range, or malformed
    (
        "[api]\nlisten = \"everywhere\"",
        "crane.toml:2: api.listen",
        "an address with a port",
    ),
    (
        "[api]\nlisten = \"example.com:80\"",
        "crane.toml:2: api.listen",
        "an address with a port",
    ),
    (
        "[api]\nmax_connections = 0",
        "crane.toml:2: api.max_connections",
        "from 1 to 1000000",
    ),
    (
        "[api]\nmax_connections = -1",
        "crane.toml:2: api.max_connections",
        "got -1",
    ),
    (
        "[api]\nheader_timeout = \"0s\"",
        "crane.toml:2: api.header_timeout",
        "from 100ms to 1h",
    ),
    (
        "[api]\nheader_timeout = \"10\"",
        "crane.toml:2: api.header_timeout",
        "a duration with its unit",
    ),
    (
        "[api]\nidle_timeout = \"2d\"",
        "crane.toml:2: api.idle_timeout",
        "from 100ms to 1d",
    ),
    (
        "[api]\nmax_header_bytes = \"1GiB\"",
        "crane.toml:2: api.max_header_bytes",
        "from 1KiB to 1MiB",
    ),
    (
        "[api]\ntokens = [\"two words\"]",
        "crane.toml:2: api.tokens",
        "without blanks",
    ),
    (
        "[api]\ntokens = [\"blake3:123\"]",
        "crane.toml:2: api.tokens",
        "64 hexadecimal digits",
    ),
    (
        "[api]\ncors_origins = [\"example.com\"]",
        "crane.toml:2: api.cors_origins",
        "https://example.com",
    ),
    (
        "[api]\ncors_origins = [\"https://a/b\"]",
        "crane.toml:2: api.cors_origins",
        "without a path",
    ),
    (
        "[api]\ntls_cert = \"\"\ntls_key = \"k\"",
        "crane.toml:2: api.tls_cert",
        "must be the path of a file",
    ),
    ("[limits]\nsteps = 0", "crane.toml:2: limits.steps", "got 0"),
    (
        "[limits]\nparallel_steps = 0",
        "crane.toml:2: limits.parallel_steps",
        "got 0",
    ),
    (
        "[limits]\nrequest_bytes = \"4 megs\"",
        "crane.toml:2: limits.request_bytes",
        "\"64MiB\"",
    ),
    (
        "[limits]\nrun_bytes = \"2GiB\"",
        "crane.toml:2: limits.run_bytes",
        "from 1KiB to",
    ),
    (
        "[store]\ndisk_reserve = \"1MiB\"",
        "crane.toml:2: store.disk_reserve",
        "from 32MiB",
    ),
    (
        "[node]\nname = \"a b\"",
        "crane.toml:2: node.name",
        "letters, digits",
    ),
    ("[node]\nname = \"\"", "crane.toml:2: node.name", "1 to 64"),
    (
        "[log]\nfilter = \"info,=debug=\"",
        "crane.toml:2: log.filter",
        "is not a filter",
    ),
    (
        "[log]\nfilter = \"inof\"",
        "crane.toml:2: log.filter",
        "is not a level",
    ),
    (
        "[log]\nformat = \"xml\"",
        "crane.toml:2: log.format",
        "\"auto\", \"json\" or \"pretty\"",
    ),
    (
        "[tools.http]\nallow = [\"10.0.0.0/99\"]",
        "crane.toml:2: tools.http.allow",
        "10.0.0.0/99",
    ),
    // without effect, or against each other
    (
        "[api]\ntls_cert = \"c\"",
        "crane.toml:2: api.tls_cert",
        "has no effect without api.tls_key",
    ),
    (
        "[api]\ntls_key = \"k\"",
        "crane.toml:2: api.tls_key",
        "has no effect without api.tls_cert",
    ),
    (
        "[api]\ntokens = [\"t\"]\ninsecure_no_auth = true",
        "crane.toml:3: api.insecure_no_auth",
        "has no effect together with api.tokens",
    ),
    (
        "[api]\npublic_url = \"crane.example.com\"",
        "crane.toml:2: api.public_url",
        "https://crane.example.com",
    ),
    (
        "[api]\nhosts = [\"https://a\"]",
        "crane.toml:2: api.hosts",
        "a host is written as",
    ),
    (
        "[api]\ntokens = [\"t\"]\nhosts = [\"a\"]",
        "crane.toml:3: api.hosts",
        "no effect beside api.tokens",
    ),
    (
        "[api]\ncors_origins = [\"*\", \"https://a\"]",
        "crane.toml:2: api.cors_origins",
        "have no effect together with",
    ),
    (
        "[tools.http]\nallow_private = true\nallow = [\"::1\"]",
        "crane.toml:3: tools.http.allow",
        "has no effect together with",
    ),
    (
        "[tools.http]\nresponse_bytes = \"65MiB\"",
        "crane.toml:2: tools.http.response_bytes",
        "from 1KiB to 64MiB",
    ),
    (
        "[limits]\npayload_bytes = \"8MiB\"\nrun_payload_bytes = \"4MiB\"",
        "crane.toml:2: limits.payload_bytes",
        "at most limits.run_payload_bytes, which is 4MiB",
    ),
    (
        "[limits]\ninline_bytes = \"2MiB\"",
        "crane.toml:2: limits.inline_bytes",
        "from 1KiB to 1MiB",
    ),
    (
        "[limits]\nsteps = 10\nparallel_steps = 20",
        "crane.toml:3: limits.parallel_steps",
        "has no effect",
    ),
    (
        "[api]\nlisten = \"0.0.0.0:1\"",
        "crane.toml:2: api.listen",
        "no token is set",
    ),
    // the database and the cluster
    (
        "[store]\nurl = \"mysql://db/x\"",
        "crane.toml:2: store.url",
        "it looks like postgres://",
    ),
    (
        "[store]\nurl = \"postgres://u:s3cret@db/x?color=red\"",
        "crane.toml:2: store.url",
        "color",
    ),
    (
        "[store]\nurl_file = \"/nonexistent/url\"",
        "crane.toml:2: store.url_file",
        "cannot read \"/nonexistent/url\"",
    ),
    (
        "[store]\nschema = \"Crane\"",
        "crane.toml:2: store.schema",
        "lowercase letters",
    ),
    (
        "[store]\nschema = \"c2\"",
        "crane.toml:2: store.schema",
        "has no effect without store.url",
    ),
    (
        "[store]\nurl = \"postgres://db/x\"\nexport_bytes = \"2GiB\"",
        "crane.toml:3: store.export_bytes",
        "has no effect when runs are stored in PostgreSQL",
    ),
    (
        "[node]\ndata = \"elsewhere\"\n[store]\nurl = \"postgres://db/x\"",
        "crane.toml:2: node.data",
        "has no effect when runs are stored in PostgreSQL",
    ),
    (
        "[store]\nurl = \"postgres://db/x\"\n[cluster]\nseeds = [\"a:1\"]",
        "crane.toml:4: cluster.seeds",
        "has no effect without cluster.listen",
    ),
    (
        "[cluster]\nlease = \"5s\"",
        "crane.toml:2: cluster.lease",
        "has no effect without cluster.listen or store.url",
    ),
    (
        "[store]\ncopy_rate = \"10MiB\"",
        "crane.toml:2: store.copy_rate",
        "has no effect without cluster.listen",
    ),
    (
        "[cluster]\nlisten = \"127.0.0.1:0\"",
        "crane.toml:2: cluster.listen",
        "must have a fixed port",
    ),
    (
        "[cluster]\nlisten = \"0.0.0.0:7946\"\nsecrets = [\"0123456789abcdef\"]",
        "crane.toml:2: cluster.listen",
        "set cluster.advertise",
    ),
    (
        "[cluster]\nlisten = \"10.0.0.1:7946\"",
        "crane.toml:2: cluster.listen",
        "any of them could join",
    ),
    (
        "[cluster]\nlisten = \"127.0.0.1:7946\"\nsecrets = [\"s3cret\"]",
        "crane.toml:3: cluster.secrets",
        "a secret of 6 bytes",
    ),
    (
        "[cluster]\nlisten = \"127.0.0.1:7946\"\nseeds = [\"node1\"]",
        "crane.toml:3: cluster.seeds",
        "host:port",
    ),
    (
        "[cluster]\nlisten = \"127.0.0.1:7946\"\ntls_key = \"k\"",
        "crane.toml:3: cluster.tls_key",
        "has no effect without cluster.tls_cert",
    ),
    (
        "[cluster]\nlisten = \"127.0.0.1:7946\"\napi_advertise = \"node1:8080\"",
        "crane.toml:3: cluster.api_advertise",
        "http://node1.example:8080",
    ),
    (
        "[store]\nurl = \"postgres://db/x\"\n[cluster]\nlease = \"2m\"",
        "crane.toml:4: cluster.lease",
        "from 500ms to 1m",
    ),
    // secrets
    (
        "[secrets]\nKEY = \"s3cret\"",
        "crane.toml:1: ",
        "write [secrets.NAME] with env or file",
    ),
    (
        "[secrets.KEY]\ntools = [\"http\"]",
        "crane.toml:1: secrets.KEY",
        "missing source; set env or file",
    ),
    (
        "[secrets.KEY]\nenv = \"A\"\nfile = \"b\"",
        "crane.toml:1: secrets.KEY",
        "only one of them",
    ),
    (
        "[secrets.KEY]\nenv = \"A\"\nhosts = [\"a\"]\ntools = [\"echo\"]",
        "crane.toml:3: secrets.KEY.hosts",
        "has no effect, requires \"http\" in tools",
    ),
    (
        "[secrets.KEY]\nvalue = \"s3cret\"\nenv = \"A\"",
        "crane.toml:2: unknown setting \"secrets.KEY.value\"",
        "",
    ),
    // no configuration at all
    ("[api\nlisten = 1", "crane.toml:1: ", ""),
    (
        "[api]\nlisten = \"127.0.0.1:1\"\nlisten = \"127.0.0.1:2\"",
        "crane.toml:3: ",
        "duplicate",
    ),
    ("[api]\n[api]", "crane.toml:2: ", "duplicate"),
];

/// A variable, its value, and a part of the error.
const IN_ENVIRONMENT: &[(&str, &str, &str)] = &[
    (
        "CRANE__TOOLS__HTTPS__ALLOW_PRIVATE",
        "true",
        "unknown setting \"tools.https.allow_private\"",
    ),
    (
        "CRANE__TOOLS__HTTP__ALLOW_PRIVATE",
        "yes",
        "tools.http.allow_private: must be true or false, got \"yes\"",
    ),
    (
        "CRANE__API__LISTN",
        "127.0.0.1:1",
        "did you mean \"api.listen\"?",
    ),
    ("CRANE__API", "x", "unknown setting \"api\""),
    (
        "CRANE__api__listen",
        "127.0.0.1:1",
        "write it in upper case: CRANE__API__LISTEN",
    ),
    (
        "CRANE__LIMITS__STEPS",
        "many",
        "limits.steps: must be a whole number from 1 to 1000000, got \"many\"",
    ),
    ("CRANE__LIMITS__STEPS", "", "got \"\""),
    ("CRANE__API__TOKENS", "a b,c", "without blanks"),
    (
        "CRANE__API__TLS_KEY",
        "k",
        "has no effect without api.tls_cert",
    ),
];

#[test]
fn a_bad_setting_of_the_file_is_refused_with_its_line() {
    for (text, place, problem) in IN_FILE {
        let refused = match read(text, &[], &[]) {
            Ok(loaded) => panic!("{text}: accepted as {:?}", loaded.config),
            Err(refused) => refused,
        };
        let first = refused.findings[0].to_string();
        assert!(first.starts_with(place), "{text}: {refused}");
        assert!(first.contains(problem), "{text}: {refused}");
        assert!(!first.contains("s3cret"), "{text}: {refused}");
    }
}

#[test]
fn a_bad_variable_is_refused_by_its_name() {
    for (name, value, problem) in IN_ENVIRONMENT {
        let refused = read("", &[(name, value)], &[]).unwrap_err().to_string();
        assert!(
            refused.contains(&format!("environment variable {name}")),
            "{refused}"
        );
        assert!(refused.contains(problem), "{name}: {refused}");
    }
}

#[test]
fn all_errors_are_reported_together_in_the_order_of_the_layers() {
    let text = "[api]\nmax_connections = 0\nlsten = 1\n[limits]\nsteps = 0\n";
    let variables = [("CRANE__NODE__NAME", "a b"), ("CRANE__X", "1")];
    let flags = [("api.listen", Origin::Flag("--listen"), "nowhere")];
    let refused = read(text, &variables, &flags).unwrap_err().to_string();
    let lines: Vec<&str> = refused.lines().collect();
    let expected = [
        "crane.toml:2: api.max_connections",
        "crane.toml:3: unknown setting \"api.lsten\"",
        "crane.toml:5: limits.steps",
        "environment variable CRANE__NODE__NAME: node.name",
        "environment variable CRANE__X: unknown setting \"x\"",
        "flag --listen: api.listen",
    ];
    assert_eq!(lines.len(), expected.len(), "{refused}");
    for (line, start) in lines.iter().zip(expected) {
        assert!(line.starts_with(start), "{line} / {start}");
    }
}

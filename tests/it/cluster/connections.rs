//! Connection strings in both forms, against PostgreSQL with TLS, client certificates and SCRAM. `psql` gets each too.

use std::process::Command;

use super::postgres::Server;
use super::*;

/// An authority with a server and a client, a second authority, and a server as the manual of PostgreSQL makes it: its
/// own authority, with a common name only. With OpenSSL 3.0 the client's certificate is of version 1.
const CERTIFICATES: &str = r#"
umask 077
new="openssl req -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
sign="openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial"
for ca in ca other; do $new -x509 -subj /CN=$ca -keyout $ca.key -out $ca.crt; done
echo subjectAltName=DNS:db.example >names
$new -subj /CN=common.example -keyout server.key | $sign -sha384 -extfile names -out server.crt
$new -subj /CN=certified -keyout client.key | $sign -out client.crt
openssl req -nodes -x509 -sha512 -sigopt rsa_padding_mode:pss -subj /O=shop/CN=db.example -keyout own.key -out own.crt
openssl pkey -in client.key -aes128 -passout pass:pw -out locked.key
cp ca.crt "the ca.crt"
printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\ndefault_crl_days=1\n' >ca.cnf
touch index; echo 01 >number
ca="openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key"
$ca -gencrl -out empty.crl; $ca -revoke server.crt; $ca -gencrl -out revoked.crl
printf '%s\n' '*:*:*:nobody:wrong' 'db.example:5432:*:scram:p\:w' >passwords
printf '%s\n' 'local all all trust' 'hostssl all certified all cert' 'hostssl all scram all scram-sha-256' \
    'host all crane all trust' >hba.conf
"#;

/// The password `p:w` with two iterations in place of 4,096, which a debug build takes long for.
const SECRET: &str = "SCRAM-SHA-256$2:c2FsdA==$0+BSQpeBh069P3LAuV6EKAPmUDSqoskjqQ70H/7pp/U=:gkh8fJsaj6gpQUZIGClgOhyHUvkXCfjYqocj+I3tN7s=";

/// Options in addition to `host=db.example user=scram password=p:w`, whether `psql` connects, and Crane's error.
type Case<'a> = (&'a str, bool, Option<&'a str>);

#[rustfmt::skip]
const WITH_AN_AUTHORITY: &[Case<'_>] = &[
    ("sslrootcert=ca.crt", true, None),
    ("sslmode=verify-full&sslrootcert=the ca.crt&channel_binding=require", true, None),
    ("sslmode=verify-full&sslrootcert=other.crt", false, Some("sslrootcert=FILE")),
    ("sslmode=verify-ca&sslrootcert=ca.crt&host=common.example", true, None),
    ("sslmode=verify-ca&sslrootcert=other.crt&host=common.example", false, Some("UnknownIssuer")),
    ("sslmode=verify-full&sslrootcert=ca.crt&host=common.example", false, Some("sslmode=verify-ca")),
    ("sslmode=require", true, Some("sslrootcert=FILE")),
    ("sslrootcert=ca.crt&user=certified&sslcert=client.crt&sslkey=client.key", true, None),
    ("sslrootcert=ca.crt&user=certified", false, Some("client certificate")),
    ("sslrootcert=ca.crt&user=certified&sslcert=client.crt&sslkey=locked.key&sslpassword=pw", true, Some("openssl pkey")),
    ("sslrootcert=ca.crt&user=certified&sslcert=server.crt&sslkey=client.key", false, Some("another certificate")),
    ("sslrootcert=ca.crt&user=crane&channel_binding=require", false, Some("channel binding")),
    ("sslrootcert=ca.crt&password=wrong", false, Some("password authentication failed")),
    ("sslrootcert=ca.crt&password=&passfile=passwords", true, None),
    ("sslmode=verify-full&sslrootcert=ca.crt&sslcrl=empty.crl", true, None),
    ("sslmode=verify-ca&sslrootcert=ca.crt&sslcrl=revoked.crl", false, Some("Revoked")),
    ("sslrootcert=ca.crt&ssl_max_protocol_version=TLSv1.2&channel_binding=require&sslsni=0", true, None),
    ("sslrootcert=ca.crt&gssencmode=disable&client_encoding=UTF8&keepalives_count=3&target_session_attrs=primary", true, None),
    // On this machine, what the server does not accept is tried the other way.
    ("host=localhost&sslrootcert=ca.crt&user=crane", true, None),
    ("host=localhost", true, Some("with TLS: error performing TLS handshake")),
];

#[rustfmt::skip]
const ITS_OWN_AUTHORITY: &[Case<'_>] = &[
    ("sslmode=verify-full&sslrootcert=own.crt&channel_binding=require", true, None),
    ("sslmode=verify-full&sslrootcert=own.crt&host=other.example", false, Some("not valid for name")),
    ("sslmode=verify-ca&sslrootcert=ca.crt", false, Some("sslrootcert=FILE")),
];

const EXPIRED: &[Case<'_>] = &[(
    "sslmode=verify-ca&sslrootcert=expired.crt",
    false,
    Some("certificate expired"),
)];

fn write_expired(directory: &std::path::Path) {
    let mut parameters = rcgen::CertificateParams::new(["db.example".to_owned()]).unwrap();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    parameters.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let key = std::fs::read_to_string(directory.join("server.key")).unwrap();
    let certificate = parameters.self_signed(&rcgen::KeyPair::from_pem(&key).unwrap());
    std::fs::write(directory.join("expired.crt"), certificate.unwrap().pem()).unwrap();
}

/// The options as `key=value` and as a URL.
fn both_forms(address: &str, options: &str) -> [String; 2] {
    let all = format!("host=db.example&hostaddr={address}&user=scram&password=p:w&{options}");
    let pairs = all.split('&').map(|pair| pair.split_once('=').unwrap());
    let mut pairs = std::collections::BTreeMap::from_iter(pairs);
    let keywords = pairs.iter().map(|(key, value)| format!("{key}='{value}' "));
    let keywords = String::from_iter(keywords) + "dbname=postgres";
    let [user, password, host] = ["user", "password", "host"].map(|key| pairs.remove(key).unwrap());
    let query = Vec::from_iter(pairs.iter().map(|(key, value)| format!("{key}={value}")));
    let query = query.join("&").replace(' ', "%20");
    let url = format!("postgresql://{user}:{password}@{host}/postgres?{query}");
    [keywords, url]
}

/// The cases in which `psql` or Crane does something else.
fn differences(server: &Server, address: &str, cases: &[Case<'_>]) -> Vec<String> {
    let (home, mut wrong) = (Home::new(), Vec::new());
    for (options, connects, error) in cases {
        for text in both_forms(address, options) {
            let mut psql = server.command("psql");
            psql.args(["-wXc", "SELECT 1", &text])
                .current_dir(server.dir());
            let judged = psql.env("HOME", server.dir()).output().unwrap();
            if judged.status.success() != *connects {
                wrong.push(format!("psql, {text}: {judged:?}"));
            }
            let mut check = home.command(["check", "--store", &text]);
            let checked = check.current_dir(server.dir()).output().unwrap();
            let said = String::from_utf8_lossy(&checked.stderr);
            let is_expected = error.is_none_or(|error| said.contains(error));
            if checked.status.success() != error.is_none() || !is_expected {
                wrong.push(format!("crane, {text}: {said}"));
            }
        }
    }
    wrong
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_options_of_libpq_work_in_both_forms() {
    // An address of this process alone, so that the usual port is free.
    let id = std::process::id();
    let address = format!("127.78.{}.{}", (id >> 8) & 0xff, (id & 0xff) | 1);
    let settings = |directory: &std::path::Path, cert: &str, key: &str| {
        let directory = directory.display();
        format!(
            "-c listen_addresses={address} -c hba_file={directory}/hba.conf -c ssl=on -c ssl_ca_file=../ca.crt \
             -c ssl_cert_file=../{cert}.crt -c ssl_key_file=../{key}.key"
        )
    };
    let server = Server::start_with(|directory| {
        let mut script = Command::new("sh");
        let made = script.args(["-ec", CERTIFICATES]).current_dir(directory);
        let made = made.output().unwrap();
        assert!(made.status.success(), "{made:?}");
        write_expired(directory);
        settings(directory, "server", "server")
    });
    let roles =
        format!("CREATE USER scram SUPERUSER PASSWORD '{SECRET}'; CREATE USER certified SUPERUSER");
    server.psql("postgres", &roles);
    // A node makes the schema. A socket has no TLS, even with sslmode=require.
    let url = server.url("postgres") + " sslmode=require";
    let home = Home::new();
    super::shared::alone(&home, &url).kill();
    let mut wrong = differences(&server, &address, WITH_AN_AUTHORITY);
    for (cert, key, cases) in [
        ("own", "own", ITS_OWN_AUTHORITY),
        ("expired", "server", EXPIRED),
    ] {
        server.stop(false);
        server.run(&settings(server.dir(), cert, key));
        wrong.extend(differences(&server, &address, cases));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

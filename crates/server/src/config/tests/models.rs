//! What a model adds to its requests, the models of the environment, and secrets from commands.

use super::*;

const MODEL: &str = "wire = \"gemini\"\nurl = \"http://127.0.0.1:1/v1\"\nmodel = \"m\"\n";
const KEYS: [(&str, &str); 5] = [
    ("CRANE_MODELS_FROM_ENV", "true"),
    ("OPENAI_API_KEY", "sk-0123456789abcdef"),
    ("ANTHROPIC_API_KEY", "test"),
    ("ANTHROPIC_BASE_URL", "http://127.0.0.1:2/"),
    ("GOOGLE_GEMINI_BASE_URL", "http://127.0.0.1:3"),
];

fn names(text: &str, variables: &[(&str, &str)]) -> Vec<String> {
    let models = read(text, variables, &[]).unwrap().config.models.models;
    models.keys().map(ToString::to_string).collect()
}

#[test]
fn a_body_may_have_any_form_and_reads_back_as_it_is_shown() {
    let text = format!(
        "[models.a]\n{MODEL}headers = {{ X-Team = \"s3cret\" }}\n[models.a.body]\n\
         safetySettings = [{{ threshold = \"OFF\" }}]\n\"a.b\" = {{ c = [1, 0.5, true] }}"
    );
    let loaded = read(&text, &[], &[]).unwrap();
    let models = &loaded.config.models;
    let body = json!({"safetySettings": [{"threshold": "OFF"}], "a.b": {"c": [1, 0.5, true]}});
    assert_eq!(json!(models.additions["a"].body), body);
    assert_eq!(
        models.models["a"].0.headers.0,
        [("x-team".to_owned(), "s3cret".to_owned())]
    );
    assert!(!format!("{loaded:?} {}", loaded.text()).contains("s3cret"));
    let again = read(&loaded.text(), &[], &[]).unwrap().config.models;
    assert_eq!(again.additions, models.additions);
}

#[test]
fn refuses_what_a_model_cannot_add() {
    for (setting, problem) in [
        (
            "body = { stream = false }",
            "models.a.body: cannot set stream",
        ),
        (
            "body = { generationConfig = { maxOutputTokens = 1 } }",
            "use the setting max_output",
        ),
        (
            "body = { user = \"secret://A\" }",
            "secret:// has no effect in body",
        ),
        ("body = 1", "must be a table"),
        ("headers = { a = \"secret://A\" }", "unknown secret \"A\""),
        ("headers = { Host = \"a\" }", "which Crane sets itself"),
        ("forward_headers = [\"Host\"]", "which Crane sets itself"),
        (
            "forward_headers = [\"content-length\"]",
            "which Crane sets itself",
        ),
        ("forward_headers = [\"te\"]", "one connection"),
        (
            "forward_headers = [\"proxy-authorization\"]",
            "one connection",
        ),
        ("forward_headers = [\"X-Crane-Key\"]", "meant for Crane"),
        ("forward_headers = [\"openai-beta\"]", "always passed on"),
        ("forward_headers = [\"a b\"]", "invalid name of a header"),
        ("key_header = \"api key\"", "invalid name of a header"),
        ("key_header = \"api-key\"", "has no effect, requires key"),
        (
            "[secrets.A]\nenv = \"A\"\nrefresh = \"1m\"",
            "has no effect, requires command",
        ),
        (
            "[secrets.A]\nenv = \"A\"\ncommand = [\"a\"]",
            "only one of them",
        ),
    ] {
        let refused = read(&format!("[models.a]\n{MODEL}{setting}"), &[], &[]).unwrap_err();
        assert!(refused.to_string().contains(problem), "{refused}");
    }
}

#[test]
fn the_environment_gives_an_entry_for_each_key() {
    let loaded = read(&format!("[models.openai]\n{MODEL}"), &KEYS, &[]).unwrap();
    let Config {
        models,
        secrets,
        secret_variables,
        ..
    } = &loaded.config;
    let entries = models
        .models
        .iter()
        .map(|(name, (_, at))| format!("{name} {} {}", at.url, at.model));
    let expected = [
        "anthropic http://127.0.0.1:2/v1 *",
        "openai http://127.0.0.1:1/v1 m",
        "openai-env https://api.openai.com/v1 *",
    ];
    assert_eq!(Vec::from_iter(entries), expected);
    assert_eq!(models.default, ["openai".into()]);
    // The placeholder is sent but is no secret, and workers keep their variables.
    assert_eq!(Vec::from_iter(secrets.keys()), ["OPENAI_API_KEY"]);
    assert_eq!(models.models["anthropic"].0.headers.0[0].1, "test");
    assert!(secrets["OPENAI_API_KEY"].tools.is_empty() && secret_variables.is_empty());
    assert!(!format!("{loaded:?} {}", loaded.text()).contains("sk-0123"));
}

#[test]
fn the_file_counts_more_than_the_environment() {
    assert_eq!(names("", &KEYS[1..]), [""; 0]);
    assert_eq!(
        names("[models]\nfrom_env = true", &KEYS[1..]),
        ["anthropic", "openai"]
    );
    assert_eq!(names("[models]\nfrom_env = false", &KEYS), [""; 0]);
    assert_eq!(
        names(&format!("[models.from_env]\n{MODEL}"), &KEYS),
        ["from_env"]
    );
    let own = "[models.own]\nwire = \"openai-responses\"\nurl = \"https://api.openai.com/v1/\"\nmodel = \"*\"";
    assert_eq!(names(own, &KEYS), ["anthropic", "own"]);
}

#[test]
fn a_key_is_found_in_the_variables_of_other_clients() {
    const ORDER: [&str; 4] = [
        "GEMINI_API_KEY",
        "GOOGLE_API_KEY",
        "GOOGLE_GENERATIVE_AI_API_KEY",
        "GOOGLE_GENAI_API_KEY",
    ];
    for first in 0..ORDER.len() {
        let keys = Vec::from_iter(ORDER[first..].iter().map(|name| (*name, *name)));
        let loaded = read("[models]\nfrom_env = true", &keys, &[]).unwrap();
        let key = &loaded.config.models.models["gemini"].0.key;
        assert_eq!(key.as_deref(), Some(ORDER[first]));
        let warned = loaded.warnings.iter().filter(|it| it.contains("would use"));
        assert_eq!(warned.count(), usize::from(first < 2), "{first}");
    }
    let equal = [
        KEYS[0],
        (ORDER[0], "the-very-same-key"),
        (ORDER[1], "the-very-same-key"),
    ];
    let warnings = read("", &equal, &[]).unwrap().warnings;
    assert!(warnings.iter().all(|it| !it.contains("would use")));
    // An entry of the file keeps the requests for all other models.
    let own = "[models.own]\nwire = \"gemini\"\nurl = \"http://127.0.0.1:1/v1\"\nmodel = \"*\"";
    assert_eq!(names(own, &[KEYS[0], (ORDER[1], "key")]), ["own"]);
    assert_eq!(names(own, &[KEYS[0], (ORDER[0], "key")]), ["gemini", "own"]);
}

#[test]
fn the_token_of_anthropic_is_sent_as_its_client_sends_it() {
    let models = |keys: &[(&str, &str)]| {
        let loaded = read("[models]\nfrom_env = true", keys, &[]).unwrap();
        loaded.config.models
    };
    let token = ("ANTHROPIC_AUTH_TOKEN", "a-token-of-a-gateway");
    let header = &models(&[token]).additions["anthropic"].key_header;
    assert_eq!(header.as_deref(), Some("authorization"));
    let short = &models(&[(token.0, "test")]).models["anthropic"].0.headers.0;
    assert_eq!(
        *short,
        [("authorization".to_owned(), "Bearer test".to_owned())]
    );
    assert!(models(&[token, KEYS[2]]).additions.is_empty());
}

#[test]
fn a_command_on_the_data_of_an_sdk_has_the_models_of_its_node() {
    let data = tempfile::tempdir().unwrap();
    let count = |purpose| {
        let text = format!("[node]\ndata = {:?}", data.path());
        let key = [KEYS[1]].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let loaded = Config::read(file(&text), Vec::new(), purpose, key).unwrap();
        loaded.config.models.models.len()
    };
    assert_eq!(count(Purpose::Work), 0);
    std::fs::create_dir(data.path().join("attach")).unwrap();
    assert_eq!([count(Purpose::Work), count(Purpose::Serve)], [1, 0]);
}

#[tokio::test]
async fn a_secret_is_what_its_command_prints_and_no_error_has_that() {
    let value = async |script: &str| {
        let text = format!("[secrets.A]\ncommand = [\"sh\", \"-c\", {script:?}]");
        read(&text, &[], &[]).unwrap().config.secrets["A"]
            .source
            .read()
            .await
    };
    let noisy = "head -c 200000 /dev/zero >&2; sleep 600 & echo t0ken";
    assert_eq!(value(noisy).await.unwrap(), "t0ken");
    for (script, problem) in [
        (
            "echo t0ken; echo t0ken >&2; exit 3",
            "the command sh exited with code 3",
        ),
        ("yes t0ken", "has printed more than 65536 bytes"),
        ("true", "has printed too little"),
    ] {
        let error = value(script).await.unwrap_err();
        assert!(
            error.contains(problem) && !error.contains("t0ken"),
            "{error}"
        );
    }
}

#[test]
fn a_header_that_releases_did_not_pass_on_may_still_be_listed() {
    let text = format!("[models.a]\n{MODEL}forward_headers = [\"Api-Revision\"]");
    let models = read(&text, &[], &[]).unwrap().config.models;
    assert_eq!(models.forward_headers["a"], ["api-revision"]);
}

//! A long document, which is read through its index, gives what a short one gives, which is parsed.

use super::*;
use crate::limits::INDEXED_BYTES;

const DOCUMENT: &str = r#"{"rows": [{"id": 2, "t": "b", "id": 3}, {"t": "a\"]", "id": 1.50}, {"id": 7, "t": "é"}],
    "n": [3, 1, [2, []], null, true], "m": {"z": 1, "\u0061": {"b": []}, "z": 2, "": 0}, "none": {}, "s": "text"}"#;

/// Paths into it, some of which lead nowhere.
const VALUES: &[&str] = &[
    "input",
    "input.rows",
    "input.rows[0]",
    "input.rows[1].t",
    "input.rows[3]",
    "input.n",
    "input.n[2][1]",
    "input.m",
    "input.m.a",
    "input.m.z",
    "input.m['']",
    "input.m.y",
    "input.m[0]",
    "input.n.a",
    "input.none",
    "input.s[1]",
    "input.s[9]",
];

/// What is done with each of them.
const USES: &[&str] = &[
    "X",
    "[X]",
    "X | length",
    "X | list",
    "X | first",
    "X | last",
    "X | reverse | list",
    "X | sort",
    "X | items | list",
    "X | dictsort",
    "X | string",
    "X | tojson",
    "X | default(5)",
    "X[-1]",
    "X[1 + 0]",
    "X['z' ~ '']",
    "X[1.0]",
    "X[true]",
    "X[1:]",
    "X == X",
    "X == [3, 1, [2, []], none, true]",
    "X == {'z': 2, 'a': {'b': []}, '': 0}",
    "'z' in X",
    "1 in X",
    "X is mapping",
    "X is sequence",
    "X | bool",
    "X + [1]",
    "X * 2",
    "dict(X, k=1)",
    "X | unique | list",
    "X | join(',')",
    "X | map(attribute='id') | list",
    "X | sort(attribute='t')",
    "X | groupby('t')",
    "X | selectattr('id', 'gt', 2) | list",
];

#[test]
fn an_indexed_document_gives_what_a_parsed_one_gives() {
    let pad = " ".repeat(INDEXED_BYTES);
    let padded = |text: &str, mark: &str| text.replace(mark, &format!("{mark}{pad}"));
    let all = padded(&padded(DOCUMENT, "{"), "[");
    let texts = [
        DOCUMENT.to_owned(),
        format!("{pad}{DOCUMENT}"),
        padded(DOCUMENT, "[{"),
        all,
    ];
    let documents = texts.map(|text| Facts {
        input: Json::from_trusted(text),
    });
    for (value, used) in VALUES
        .iter()
        .flat_map(|value| USES.iter().map(move |used| (value, used)))
    {
        let source = format!("${{ {} }}", used.replace('X', value));
        let Ok(template) = compile(&json!(source)) else {
            continue;
        };
        let [parsed, indexed @ ..] = documents.each_ref().map(|facts| {
            let value = template.resolve(&Scope::new(facts));
            value.map(|value| value.to_string())
        });
        for indexed in indexed {
            assert_eq!(indexed, parsed, "{source}");
        }
    }
}

#[test]
fn finds_every_item_of_a_long_list() {
    let item = |n: usize| "x".repeat([0, 3, 70, INDEXED_BYTES, 1][n % 5]) + &n.to_string();
    let list: Vec<String> = (0..100).map(item).collect();
    let facts = Facts {
        input: Json::from_value(&json!(list)),
    };
    for n in 0..=100 {
        let found = compile(&json!(format!("${{input[{n}]}}")))
            .unwrap()
            .resolve(&Scope::new(&facts));
        assert_eq!(found.ok(), list.get(n).map(|item| json!(item)));
    }
}

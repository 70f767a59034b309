//! A fork pays only for what has changed.

use super::*;
use crate::program::repository;

mod long {
    use super::*;

    #[test]
    #[ignore = "long: a large case"]
    fn one_more_page_in_front_of_200_costs_three_calls() {
        let provider = FakeProvider::start(|asked| {
            Scripted::text(format!("{:.200}", asked.prompt())).tokens(10, 10)
        });
        let (home, pages) = (Home::new(), Server::start());
        home.file("crane.toml", provider.toml("any", Wire::OpenAi));
        let urls = |first| {
            json!(Vec::from_iter(
                (first..=200).map(|page| format!("{}?{page}", pages.url))
            ))
        };
        let serve = |count| {
            (0..count).for_each(|page| {
                pages
                    .request()
                    .answer_json(&json!(format!("{page:>17000}")))
            })
        };

        let source = home.start(&format!(
            "run {} --input urls={}",
            repository("examples/research.yaml").display(),
            urls(1)
        ));
        serve(200);
        assert_eq!(
            (source.end().code, provider.requests().len()),
            (Some(0), 201)
        );

        let fork = format!("runs fork last --input urls={}", urls(0));
        let preview = home.json(&format!("{fork} --preview -o json"));
        assert_eq!(
            preview["called"],
            json!(["report", "page.0.fetch", "page.0.notes"])
        );
        let fork = home.start(&fork);
        serve(1);
        assert_eq!((fork.end().code, provider.requests().len()), (Some(0), 203));
        let spent = home.json("runs show last -o json")["spent"].take();
        assert_eq!(
            [
                &spent["tool_calls"],
                &spent["model_calls"],
                &spent["tokens"]
            ],
            [1, 2, 40]
        );
    }
}

//! Documents of other tools: every one is either converted to a configuration of nix8s, or refused with
//! problems.

use nix8s_core::config::import::SourceFormat;
use nix8s_core::config::import::import_document;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load_in_project;
use nix8s_core::value::syntax::Severity;
use nix8s_sim::random::Random;
use serde_json::Value;

use crate::driver;
use crate::driver::Target;
use crate::mutate;
use crate::seeds;

struct Import {
    documents: Vec<Value>,
}

impl Target for Import {
    type Input = (SourceFormat, Value);

    fn make(&self, random: &mut Random) -> (SourceFormat, Value) {
        let document = random.pick(&self.documents).unwrap();
        let other = random.pick(&self.documents).unwrap();
        (*random.pick(&SourceFormat::ALL).unwrap(), mutate::tree(random, document, other))
    }

    fn check(&self, (design, document): &(SourceFormat, Value)) {
        let bytes = serde_json::to_vec(document).unwrap();
        let Ok(made) = import_document(*design, "earlier.json", &bytes) else { return };
        // The result has no problems except the reported ones.
        let text = serde_json::to_vec(&made.document).unwrap();
        let loaded = load_in_project(
            &[Source { name: "today.json".to_owned(), at: DocumentPart::Document, bytes: text }],
            |_, _| None,
        );
        let errors = loaded.diagnostics.iter().filter(|d| d.severity == Severity::Error).count();
        assert_eq!(errors, made.problems.len(), "{:?}", loaded.diagnostics);
    }

    fn smaller(&self, (design, document): &(SourceFormat, Value)) -> Vec<(SourceFormat, Value)> {
        mutate::smaller_trees(document).into_iter().map(|smaller| (*design, smaller)).collect()
    }
}

#[test]
fn every_document_of_another_tool_is_converted_or_refused() {
    driver::run("import", &Import { documents: seeds::earlier() });
}

//! From JSON-LD to RDF, with nothing dropped.
//!
//! A JSON-LD processor silently drops what has no meaning, and a signature over RDF does not cover that. Our
//! processor has no "safe mode" that reports it. So the document is processed a second time with a marker in
//! place of each value, and every marker must appear in the output.

use std::{collections::BTreeSet, panic::catch_unwind};

use oxjsonld::{JsonLdParser, JsonLdRemoteDocument};
use oxrdf::{GraphName, Literal, NamedNodeRef, NamedOrBlankNode, Quad, Term, vocab::xsd};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{ForeignError, contexts::Contexts};
use crate::{error::ProofError, proof::cut};

const MAX_DEPTH: usize = 24;
/// Most objects and types together: each may have the contexts processed again.
const MAX_OBJECTS: usize = 512;
const MAX_VALUES: usize = 2048;
/// Most bytes of all statements. A long prefix in a context makes them much longer than the document.
const MAX_RDF_BYTES: usize = 2 * 1024 * 1024;
/// Most bytes of a document times the number of its values.
const MAX_COPIED_BYTES: usize = 64 * 1024 * 1024;
/// Most contexts written into a document times the number of its objects and values.
const MAX_CONTEXT_RUNS: usize = 4096;
/// Longest member name, in bytes.
const MAX_NAME: usize = 1024;
/// The keywords a credential may use. The others drop data or change which node is at the top.
const KEYWORDS: [&str; 6] = ["@id", "@type", "@value", "@language", "@list", "@set"];

/// The top node of `document` and all its statements. `json` is its canonical JSON.
pub(super) fn statements(
    document: &Value,
    json: &[u8],
    contexts: &Contexts,
) -> Result<(NamedOrBlankNode, Vec<Quad>), ForeignError> {
    // A document cannot hold its own hash, so it cannot forge a marker.
    let prefix = format!("https://marker.invalid/{:.32x}/", Sha256::digest(json));
    let mut markers = Markers {
        prefix: &prefix,
        lossy: &contexts.lossy,
        places: Vec::new(),
        objects: 0,
    };
    let mut marked = document.clone();
    markers.mark("", &mut marked, 0)?;
    // A long id is copied into each statement about it, before any of them can be counted.
    if json.len().saturating_mul(markers.places.len()) > MAX_COPIED_BYTES {
        return Err(ForeignError::TooComplex(
            "it has too many values for its length",
        ));
    }
    // A scoped context is processed again, with all contexts inside it, for each value of its term.
    if contexts.inline * (markers.places.len() + markers.objects) > MAX_CONTEXT_RUNS {
        return Err(ForeignError::TooComplex(
            "it has too many values for the contexts written into it",
        ));
    }
    markers.check(&parse(&marked, contexts)?)?;

    let mut rooted = document.clone();
    if let Some(members) = rooted.as_object_mut() {
        members.insert(prefix.clone(), true.into());
    }
    let mut quads = parse(&rooted, contexts)?;
    let root = quads
        .iter()
        .position(|quad| quad.predicate.as_str() == prefix);
    let root = root.ok_or_else(|| ForeignError::NotJsonLd("it is not a node".to_owned()))?;
    Ok((quads.remove(root).subject, quads))
}

/// What a marker stands in place of.
struct Place {
    /// The member that has the value.
    name: String,
    /// The value would be dropped or renamed if it were taken for an IRI.
    text_only: bool,
}

struct Markers<'a> {
    prefix: &'a str,
    lossy: &'a BTreeSet<String>,
    places: Vec<Place>,
    objects: usize,
}

impl Markers<'_> {
    /// Replaces all values in `value`, the value of the member `name`, with markers.
    fn mark(&mut self, name: &str, value: &mut Value, depth: usize) -> Result<(), ForeignError> {
        self.objects += usize::from(value.is_object());
        if depth > MAX_DEPTH || self.objects > MAX_OBJECTS || self.places.len() >= MAX_VALUES {
            let why = "it has more than 24 levels, 512 objects and types, or 2,048 values";
            return Err(ForeignError::TooComplex(why));
        }
        let text_only = value.as_str().is_some_and(|text| {
            text.starts_with('@') || text.starts_with("_:") || self.lossy.contains(text)
        });
        match value {
            Value::Array(items) if !items.is_empty() => {
                let mut items = items.iter_mut();
                items.try_for_each(|item| self.mark(name, item, depth + 1))
            }
            Value::Object(members) if members.keys().any(|name| name != "@context") => {
                for (name, value) in members.iter_mut().filter(|(name, _)| *name != "@context") {
                    let odd = name.starts_with('@') && !KEYWORDS.contains(&name.as_str());
                    let void = name == "@value" && value.is_null();
                    if odd || void || name.len() > MAX_NAME || self.lossy.contains(name) {
                        return Err(ForeignError::Unsigned(cut(name)));
                    }
                    self.mark(name, value, depth + 1)?;
                }
                Ok(())
            }
            // Types can bring scoped terms, so they are not replaced. `sound` detects an undefined type.
            Value::String(text) if matches!(name, "type" | "@type" | "@language") => {
                self.objects += 1;
                match text_only && text != "@json" {
                    true => Err(ForeignError::Unsigned(cut(text))),
                    false => Ok(()),
                }
            }
            _ => {
                *value = format!("{}{}/", self.prefix, self.places.len()).into();
                let name = cut(name);
                self.places.push(Place { name, text_only });
                Ok(())
            }
        }
    }

    /// Checks that every marker is in the statements of the marked document.
    fn check(&self, quads: &[Quad]) -> Result<(), ForeignError> {
        // Each marker found in the output, and whether it appeared as an IRI.
        let mut seen = BTreeSet::new();
        let mut note = |text: &str, as_iri: bool| {
            for rest in text.split(self.prefix).skip(1) {
                let number = rest.split('/').next().and_then(|n| n.parse::<usize>().ok());
                seen.extend(number.map(|number| (number, as_iri)));
            }
        };
        for quad in quads {
            note(&quad.subject.to_string(), true);
            note(&quad.object.to_string(), !quad.object.is_literal());
        }
        for (number, place) in self.places.iter().enumerate() {
            let as_iri = seen.contains(&(number, true)) && !place.text_only;
            if !as_iri && !seen.contains(&(number, false)) {
                return Err(ForeignError::Unsigned(place.name.clone()));
            }
        }
        Ok(())
    }
}

/// The statements of a document (JSON-LD 1.1 API, section 8.1).
fn parse(document: &Value, contexts: &Contexts) -> Result<Vec<Quad>, ForeignError> {
    let (text, documents) = (document.to_string(), contexts.documents.clone());
    let parsing = move || {
        // In lenient mode the parser passes invalid IRIs on instead of dropping them, so `sound` can report them.
        let parser = JsonLdParser::new().lenient().for_slice(&text);
        let parser = parser.with_load_document_callback(move |url, _| {
            let document = documents.get(url).ok_or("it was not given")?;
            Ok(JsonLdRemoteDocument {
                document: document.clone().into_bytes(),
                document_url: url.to_owned(),
            })
        });
        let (mut quads, mut bytes) = (Vec::new(), 0);
        for quad in parser {
            let quad = quad.map_err(|error| {
                ForeignError::NotJsonLd(error.to_string().chars().take(200).collect())
            })?;
            bytes += quad.to_string().len();
            if bytes > MAX_RDF_BYTES {
                return Err(ForeignError::TooComplex(
                    "its statements are longer than 2 MiB",
                ));
            }
            quads.push(sound(quad)?);
        }
        Ok(quads)
    };
    // The processor panics in states that it takes to be impossible, and a stranger wrote the input.
    catch_unwind(parsing)
        .unwrap_or_else(|_| Err(ForeignError::NotJsonLd("it cannot be processed".to_owned())))
}

/// Checks that all parts of a statement have a meaning, and returns it normalised.
fn sound(mut quad: Quad) -> Result<Quad, ForeignError> {
    let iri = |iri: &str| match NamedNodeRef::new(iri) {
        Ok(_) => Ok(()),
        Err(_) => Err(ForeignError::Unsigned(cut(iri))),
    };
    iri(quad.predicate.as_str())?;
    if let NamedOrBlankNode::NamedNode(subject) = &quad.subject {
        iri(subject.as_str())?;
    }
    if let GraphName::NamedNode(graph) = &quad.graph_name {
        iri(graph.as_str())?;
    }
    match &quad.object {
        Term::NamedNode(object) => iri(object.as_str())?,
        Term::BlankNode(_) => {}
        Term::Literal(literal) => {
            iri(literal.datatype().as_str())?;
            let text = literal.value();
            // Other processors round to 16 digits, so two numbers would share one signature.
            let digits = text.bytes().take_while(|byte| *byte != b'E');
            if literal.datatype() == xsd::DOUBLE && digits.filter(u8::is_ascii_digit).count() > 16 {
                return Err(ProofError::InexactNumber(cut(text)).into());
            }
            if let Some(language) = literal.language() {
                // This also writes the tag in lower case.
                let tagged = Literal::new_language_tagged_literal(text, language);
                quad.object = tagged
                    .map_err(|_| ForeignError::Unsigned(cut(language)))?
                    .into();
            }
        }
    }
    Ok(quad)
}

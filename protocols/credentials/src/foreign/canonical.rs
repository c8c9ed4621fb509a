//! Canonical N-Quads (RDF Dataset Canonicalization 1.0), in bounded time.
//!
//! The algorithm tries every order of blank nodes that look alike, which takes years for a small "poison"
//! graph (section 7.1). The library cannot be interrupted, so the work is estimated before it starts.

use std::collections::BTreeMap;

use oxrdf::{
    Dataset, GraphName, NamedOrBlankNode, Quad, Term,
    dataset::{CanonicalizationAlgorithm, CanonicalizationHashAlgorithm},
};

use super::ForeignError;

/// Most runs of the algorithm "Hash N-Degree Quads" (section 4.8) that look-alike neighbours may need.
const MAX_STEPS: usize = 4096;
/// Most bytes that these runs may hash.
const MAX_HASHED: usize = 256 * 1024 * 1024;

/// The canonical form of these statements.
pub(super) fn n_quads(quads: &[Quad]) -> Result<String, ForeignError> {
    let bytes: usize = quads.iter().map(|quad| quad.to_string().len()).sum();
    let steps = steps(quads);
    if steps > MAX_STEPS || steps.saturating_mul(bytes) > MAX_HASHED {
        let why = "too many of its parts without an id look alike";
        return Err(ForeignError::TooComplex(why));
    }
    let dataset: Dataset = quads.iter().collect();
    let labels = dataset.canonicalize_blank_nodes(CanonicalizationAlgorithm::Rdfc10 {
        hash_algorithm: CanonicalizationHashAlgorithm::Sha256,
    });
    let labels: BTreeMap<&str, &str> = labels
        .iter()
        .map(|(blank, label)| (blank.as_str(), label.as_str()))
        .collect();
    let label = |blank: &str| labels.get(blank).copied().unwrap_or_default();
    let mut lines: Vec<String> = quads.iter().map(|quad| line(quad, &label)).collect();
    lines.sort();
    lines.dedup();
    Ok(lines.concat())
}

/// The blank nodes of a statement: as its subject, its object and its graph.
fn blanks(quad: &Quad) -> [Option<&str>; 3] {
    let subject = match &quad.subject {
        NamedOrBlankNode::BlankNode(blank) => Some(blank.as_str()),
        NamedOrBlankNode::NamedNode(_) => None,
    };
    let object = match &quad.object {
        Term::BlankNode(blank) => Some(blank.as_str()),
        _ => None,
    };
    let graph = match &quad.graph_name {
        GraphName::BlankNode(blank) => Some(blank.as_str()),
        _ => None,
    };
    [subject, object, graph]
}

/// One line of N-Quads, with other labels for its blank nodes.
fn line<'a>(quad: &Quad, label: &dyn Fn(&str) -> &'a str) -> String {
    let [subject, object, graph] = blanks(quad);
    let part = |blank: Option<&str>, term: &dyn ToString| match blank {
        Some(blank) => format!("_:{}", label(blank)),
        None => term.to_string(),
    };
    let (subject, object) = (part(subject, &quad.subject), part(object, &quad.object));
    let graph = match quad.graph_name.is_default_graph() {
        true => String::new(),
        false => format!(" {}", part(graph, &quad.graph_name)),
    };
    format!("{subject} {} {object}{graph} .\n", quad.predicate)
}

/// An upper bound on the recursive runs of "Hash N-Degree Quads". Only blank nodes that share their
/// first-degree hash (section 4.6) take part: each may start a walk over all that are linked, in every order
/// of look-alike neighbours.
fn steps(quads: &[Quad]) -> usize {
    let mut looks: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for quad in quads {
        for blank in blanks(quad).into_iter().flatten() {
            let line = line(quad, &|other| if other == blank { "a" } else { "z" });
            looks.entry(blank).or_default().push(line);
        }
    }
    // Repeated lines are left out. That makes more nodes look alike, never fewer.
    let mut alike: BTreeMap<Vec<String>, Vec<&str>> = BTreeMap::new();
    for (blank, mut lines) in looks {
        lines.sort();
        lines.dedup();
        alike.entry(lines).or_default().push(blank);
    }
    let groups = alike.into_values().filter(|group| group.len() > 1);
    let look: BTreeMap<&str, usize> = groups
        .enumerate()
        .flat_map(|(look, group)| group.into_iter().map(move |blank| (blank, look)))
        .collect();
    // For each such node, the number of its neighbours in each look-alike group and position.
    let mut neighbours: BTreeMap<(&str, usize, usize), usize> = BTreeMap::new();
    let mut orders = 1_usize;
    for quad in quads {
        let found = blanks(quad).map(|blank| look.get_key_value(blank?));
        for (blank, _) in found.into_iter().flatten() {
            for (position, other) in found.into_iter().enumerate() {
                if let Some((_, look)) = other.filter(|(other, _)| *other != blank) {
                    let count = neighbours.entry((blank, position, *look)).or_default();
                    *count += 1;
                    orders = orders.saturating_mul(*count);
                }
            }
        }
    }
    let mut linked: Vec<&str> = neighbours.into_keys().map(|(blank, ..)| blank).collect();
    linked.dedup();
    orders.saturating_mul(linked.len() * linked.len())
}

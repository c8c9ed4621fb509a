//! Prints what the calibration sees of requests, for `scripts/models/calibrate.py`.
//!
//! `features DATA_DIR` uses the model for meaning in that directory, if there is one. Each line of the input is
//! `{tools, topics, requests}`; each line of the output has the candidates of each request, with their features.

use std::{collections::HashMap, io::BufRead, path::Path};

use pagi_api::tools::{Examples, ToolInfo};
use pagi_model::{Kept, Models, Use, Vector};
use pagi_planner::{Context, Encoder, Planner, Role, Tool, literals_in_words};
use serde::Deserialize;
use serde_json::Value;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

#[derive(Deserialize)]
struct Given {
    name: String,
    description: String,
    parameters: Value,
    read_only: bool,
    examples: Examples,
    role: Role,
}

#[derive(Deserialize)]
struct Round {
    tools: Vec<Given>,
    topics: String,
    requests: Vec<String>,
}

fn tool(given: Given) -> Tool {
    let info = ToolInfo {
        name: given.name,
        description: given.description,
        parameters: given.parameters,
        read_only: given.read_only,
        examples: given.examples,
    };
    Tool {
        info,
        role: given.role,
    }
}

fn key(text: &str) -> u64 {
    std::hash::BuildHasher::hash_one(&rustc_hash::FxBuildHasher, text)
}

#[tokio::main]
async fn main() -> Result<()> {
    let dir = std::env::args().nth(1).ok_or("usage: features DATA_DIR")?;
    let models = Models::open(Path::new(&dir));
    let (mut file, known) = Kept::open(&Path::new(&dir).join("vectors"))?;
    let mut known: HashMap<u64, Vec<Vector>> = known.into_iter().collect();
    for line in std::io::stdin().lock().lines() {
        let round: Round = serde_json::from_str(&line?)?;
        let tools: Vec<Tool> = round.tools.into_iter().map(tool).collect();
        let texts = Planner::texts_to_embed(&tools, &round.topics);
        let has_model = models.name(Use::Meaning).is_some();
        let all = texts
            .iter()
            .cloned()
            .chain(round.requests.iter().map(|text| literals_in_words(text)));
        let new: Vec<String> = all
            .filter(|text| has_model && !known.contains_key(&key(text)))
            .collect();
        if !new.is_empty() {
            for (text, vectors) in new.iter().zip(models.meaning(new.clone()).await?) {
                file.add(key(text), &vectors)?;
                known.insert(key(text), vectors);
            }
        }
        let embed = |text: &str| known.get(&key(text))?.first().cloned();
        let encoder = has_model.then(|| Encoder {
            vectors: texts.iter().filter_map(|text| embed(text)).collect(),
            is_multilingual: models.is_multilingual(),
        });
        let planner = Planner::with_topics(tools, &round.topics, encoder);
        let now = jiff::ZonedDateTime::now();
        let context = Context {
            embed: Some(&embed),
            ..Context::at(&now)
        };
        let scores = round
            .requests
            .iter()
            .map(|text| planner.scores(text, &context));
        println!("{}", serde_json::to_string(&scores.collect::<Vec<_>>())?);
    }
    Ok(())
}

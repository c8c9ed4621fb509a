//! The tools of `manifest.toml`.
//!
//! Use `std::fs` for granted folders, `std::env` for secrets, and `fetch(url)` for hosts.

use serde_json::{Value, json};

wit_bindgen::generate!({ path: "wit", world: "plugin" });

struct Plugin;
export!(Plugin);

impl Guest for Plugin {
    fn call(tool: String, parameters: String) -> Result<String, String> {
        run(&tool, &parameters)
            .map(|result| result.to_string())
            .map_err(|error| error.to_string())
    }
}

fn run(tool: &str, parameters: &str) -> Result<Value, Box<dyn std::error::Error>> {
    let parameters: Value = serde_json::from_str(parameters)?;
    let text = |key: &str| parameters[key].as_str().ok_or(format!("{key} is missing"));
    match tool {
        "{{name}}" => Ok(json!({"greeting": format!("Hello, {}!", text("name")?)})),
        _ => Err(format!("there is no tool {tool}").into()),
    }
}

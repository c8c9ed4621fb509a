//! The tools `pin_remote` and `list_remote_pins`.

use pagi_api::{
    ApiError,
    storage::{RemoteContent, Storage},
};
use serde_json::{Value, json};

use crate::Pinning;

/// Maximum number of pins in a result, so that it fits into a model's context.
const LISTED: usize = 50;

/// A tool of this crate.
#[derive(Clone, Copy, Debug)]
pub struct Tool {
    /// Its name.
    pub name: &'static str,
    /// What it does.
    pub description: &'static str,
    /// Whether it changes nothing.
    pub read_only: bool,
}

/// The tools, which are offered while there is a service.
pub const TOOLS: [Tool; 2] = [
    Tool {
        name: "pin_remote",
        description: "Pins content by its CID at a remote IPFS pinning service, so that it stays available",
        read_only: false,
    },
    Tool {
        name: "list_remote_pins",
        description: "Lists the pins at a remote IPFS pinning service with their status",
        read_only: true,
    },
];

impl Tool {
    /// The JSON Schema of its parameters.
    #[must_use]
    pub fn parameters(self) -> Value {
        let text = |about: &str| json!({"type": "string", "description": about});
        let mut schema = json!({"type": "object", "properties": {
            "service": text("which service; needed only where there are several")}});
        if !self.read_only {
            schema["properties"]["cid"] = text("the CID of the content");
            schema["properties"]["name"] = text("what to call the pin");
            schema["required"] = json!(["cid"]);
        }
        schema
    }

    /// Runs it.
    ///
    /// # Errors
    /// Those of [`Storage::pin_remote`] and [`Storage::remote_pins`].
    pub async fn call(self, room: &Pinning, parameters: Value) -> Result<Value, ApiError> {
        let text = |name: &str| parameters[name].as_str().map(str::to_owned);
        let service = match text("service") {
            Some(service) => service,
            None => room.only_service().await?,
        };
        if !self.read_only {
            let what = RemoteContent {
                cid: text("cid").unwrap_or_default(),
                name: text("name"),
            };
            let pin = room.pin_remote(&service, what).await?;
            let text = format!("{} is {} at {service}", pin.cid, pin.status);
            return Ok(json!({"text": text, "service": service, "pin": pin}));
        }
        let mut pins = room.remote_pins(&service).await?;
        let count = pins.len();
        pins.truncate(LISTED);
        let mut text = format!("Pins at {service}: {count}");
        for pin in &pins {
            let name = pin.name.as_deref().unwrap_or_default();
            text.push_str(format!("\n{} {} {name}", pin.cid, pin.status).trim_end());
        }
        if count > LISTED {
            text.push_str("\nand more: `pagi ipfs remote pins` lists all");
        }
        Ok(json!({"text": text, "service": service, "count": count, "pins": pins}))
    }
}

//! Understands a request: sure of a plan, unsure, or no tool. Pure: the time and a model's vectors come from outside.
//!
//! ```
//! use pagi_api::tools::{Example, ToolInfo};
//! use pagi_planner::{Context, Planner, Role, Tool, Understanding};
//! use serde_json::json;
//!
//! let info = ToolInfo {
//!     name: "weather_forecast".into(),
//!     description: "The weather forecast for a city".into(),
//!     parameters: json!({"required": ["city"], "properties": {"city": {"type": "string"}}}),
//!     read_only: true,
//!     examples: Vec::<Example>::new().into(),
//! };
//! let planner = Planner::new(vec![Tool { info, role: Role::Ordinary }], None);
//! let now = jiff::ZonedDateTime::now();
//! let Understanding::Sure(plan) = planner.understand("The weather forecast for Oslo, please", &Context::at(&now)) else {
//!     panic!("not sure");
//! };
//! assert_eq!(plan.calls().next().unwrap().parameters["city"], "Oslo");
//! ```
//!
//! | step | where |
//! |---|---|
//! | split a text into clauses, and find a condition or a later time | `clauses` |
//! | which tool, and how probably | `classifier`, `planner` |
//! | its arguments | `arguments`, `tagger` |
//! | ask, and read the user's reply | `question` |
//! | put a result into words | `answer` |

mod answer;
mod arguments;
mod claims;
mod classifier;
mod clauses;
mod figures;
mod language;
mod limit;
mod plan;
mod planner;
mod question;
mod request;
mod schema;
mod tagger;
mod text;
mod tool;
mod topics;

pub use answer::{answer, check, in_words};
pub use claims::claims_act;
pub use classifier::{Embed, Encoder, Evidence};
pub use clauses::SCHEDULE_GOAL;
pub use limit::Limit;
pub use plan::{Call, Decline, Plan, Step, Understanding};
pub use planner::{Context, Planner, Scored};
pub use question::{Question, Reply};
pub use schema::{add_own_did, user_schema};
pub use text::{identifier_words, literals_in_words, without_literals};
pub use tool::{Role, Tool, describe};
pub use topics::{Need, TOPICS};

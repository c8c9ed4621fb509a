//! `pagi cred`.

mod contexts;

use std::ffi::OsString;

use clap::{Args, Subcommand};
use pagi_api::{
    tools::ExecuteTool,
    trust::{AddCredential, Claim, CredentialView, IssueCredential},
};
use pagi_credentials::proof;
use pagi_messages::cid_of;
use serde_json::{Map, Value, json};

use super::{CliError, Context, context::read_input, select::TwinArg};
use crate::{
    client::{Client, encode},
    render::{self, Table},
};

/// What `pagi cred issue` says, of whom, and for how long.
#[derive(Debug, Args)]
pub struct IssueArgs {
    /// Whom it is about: a DID
    subject: String,
    /// How good its work was: nodes reckon with 0 to 1, take more for 1, and less than 0 for a warning
    #[arg(
        allow_negative_numbers = true,
        required_unless_present_any = ["role", "capability"],
        conflicts_with_all = ["role", "capability"]
    )]
    score: Option<f64>,
    /// What the score rests on: any JSON
    #[arg(long, value_name = "JSON", value_parser = json_text, requires = "score")]
    contributions: Option<Value>,
    /// Say that it belongs to the swarm, in this role
    #[arg(long, value_name = "ROLE", conflicts_with = "capability")]
    role: Option<String>,
    /// The id of the swarm that is meant [default: this node's]
    #[arg(long, value_name = "ID", requires = "role")]
    swarm: Option<String>,
    /// Say that it may do this, with the RESOURCE
    #[arg(long, value_name = "WHAT", requires = "resource")]
    capability: Option<String>,
    /// With what it may do so
    #[arg(long, value_name = "RESOURCE", requires = "capability")]
    resource: Option<String>,
    /// Days it holds
    #[arg(long, value_name = "N", default_value_t = 90)]
    days: u32,
    /// Tell the swarm of it; nodes that believe the issuer keep it
    #[arg(long)]
    publish: bool,
    #[command(flatten)]
    twin: TwinArg,
}

/// `pagi cred …`.
#[derive(Debug, Subcommand)]
pub enum CredCommand {
    /// Issue a credential as a twin, and print it: on reputation, on membership, or on what is allowed
    Issue(Box<IssueArgs>),
    /// Check a credential: signature, issuer, terms, dates, and whether it was revoked
    Verify {
        /// The file; `-` is standard input
        file: OsString,
        /// A JSON-LD context that it names, which is never fetched; may be given several times
        #[arg(long = "context", value_name = "URL=FILE", value_parser = contexts::url_and_file)]
        contexts: Vec<(String, OsString)>,
    },
    /// Keep the JSON-LD contexts that credentials of others need
    #[command(subcommand)]
    Context(contexts::ContextCommand),
    /// List the credentials kept here
    List,
    /// Keep a credential that holds
    Add {
        /// The file; `-` is standard input
        file: OsString,
        /// Tell the swarm of it
        #[arg(long)]
        publish: bool,
    },
    /// Take a credential back that a twin of this node issued, and tell the swarm
    Revoke {
        /// Its id in `pagi cred list`, or the first or last letters of it
        id: String,
    },
    /// Show how far a DID is believed here, and why
    Explain {
        /// The DID
        did: String,
    },
}

fn json_text(text: &str) -> Result<Value, serde_json::Error> {
    serde_json::from_str(text)
}

/// Runs a `pagi cred` command.
pub async fn cred(command: CredCommand, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    match command {
        CredCommand::Issue(issue) => {
            let IssueArgs {
                subject,
                score,
                contributions,
                role,
                swarm,
                capability,
                resource,
                days,
                publish,
                twin,
            } = *issue;
            let claim = match (score, role, capability) {
                (_, Some(role), _) => Claim::Membership { role, swarm },
                (_, _, Some(capability)) => Claim::Capability {
                    capability,
                    resource: resource.unwrap_or_default(),
                },
                (score, ..) => Claim::Reputation {
                    score: score.unwrap_or_default(),
                    contributions: contributions.unwrap_or_default(),
                },
            };
            let twin = twin.resolve(&client).await?;
            let body = IssueCredential {
                twin_id: twin.twin_id,
                subject,
                claim,
                days,
                publish,
            };
            let issued: Value = client.post("/credentials/issue", &body).await?;
            // Print JSON even without `--json`: the credential is meant to be saved or sent.
            ctx.show(&issued, || render::clean_text(&format!("{issued:#}")))?;
            if !ctx.json {
                ctx.note(&render::dim(&about(&issued, publish)));
                if let Some(score) = score.filter(|score| *score > 1.0) {
                    ctx.note(&format!("scores go from 0 to 1; nodes count {score} as 1"));
                }
            }
            Ok(())
        }
        CredCommand::List => {
            let mut kept: Vec<CredentialView> = client.get("/credentials").await?;
            kept.sort_by(|one, other| since(one).cmp(since(other)));
            ctx.show(&kept, || table(ctx.width, &kept))
        }
        CredCommand::Add { file, publish } => {
            let document = read_credential(&file)?;
            let body = AddCredential { document, publish };
            let kept: CredentialView = client.post("/credentials", &body).await?;
            ctx.show(&kept, || {
                format!("{} {}", render::good("kept:"), render::clean_line(&kept.id))
            })
        }
        CredCommand::Revoke { id } => {
            let kept: Vec<CredentialView> = client.get("/credentials").await?;
            let id = whole_id(&id, kept.iter().map(|one| one.id.as_str()))?;
            let path = format!("/credentials/{}/revoke", encode(id));
            let revoked: CredentialView = client.post(&path, &json!({})).await?;
            ctx.show(&revoked, || {
                let (id, status) = (&revoked.id, &revoked.status);
                render::clean_line(&format!("{id}: {status}"))
            })
        }
        CredCommand::Explain { did } => {
            let path = format!("/reputation?did={}", encode(&did));
            let explained: Value = client.get(&path).await?;
            ctx.show(&explained, || explanation(ctx, &explained))
        }
        CredCommand::Verify { file, contexts } => verify(&file, &contexts, &client, ctx).await,
        CredCommand::Context(command) => contexts::run(command, &client, ctx).await,
    }
}

/// The only one of `ids` that begins or ends with `part`.
fn whole_id<'a>(part: &str, ids: impl Iterator<Item = &'a str>) -> Result<&'a str, CliError> {
    let found: Vec<&str> = ids
        .filter(|id| !part.is_empty() && (id.starts_with(part) || id.ends_with(part)))
        .collect();
    let cause = match found[..] {
        [one] => return Ok(one),
        [] => format!("no credential's id begins or ends with `{part}`"),
        _ => format!("`{part}` stands for {} credentials", found.len()),
    };
    Err(CliError::usage(
        cause,
        "`pagi cred list` shows the credentials there are",
    ))
}

async fn verify(
    file: &OsString,
    contexts: &[(String, OsString)],
    client: &Client,
    ctx: &Context,
) -> anyhow::Result<()> {
    let credential = read_credential(file)?;
    let mut given = Map::new();
    for (url, file) in contexts {
        given.insert(url.clone(), contexts::read(url, file)?);
    }
    let body = ExecuteTool {
        twin_id: None,
        parameters: json!({ "credential": credential, "contexts": given }),
    };
    let checked = client.execute("vc_verify", &body).await?;
    verdict(&checked.result, ctx)
}

fn read_credential(file: &OsString) -> Result<Value, CliError> {
    serde_json::from_str(&read_input(file)?).map_err(|error| {
        CliError::new(
            format!("the credential is not JSON: {error}"),
            "give the file that `pagi cred issue` wrote",
        )
    })
}

/// Notes for the user about a newly issued credential.
fn about(issued: &Value, published: bool) -> String {
    // A credential's local id is the CID of its canonical form.
    let id = proof::canonical(issued).map(|bytes| cid_of(&bytes).to_string());
    let mut lines = Vec::new();
    if let Ok(id) = id {
        lines.push(format!("id {id}; `pagi cred revoke {id}` takes it back"));
    }
    if published {
        lines.push("told to the swarm; nodes that believe its issuer keep it".to_owned());
    }
    lines.join("\n")
}

/// The start of a credential's validity (RFC 3339), as stated in the credential.
fn since(one: &CredentialView) -> &str {
    let said = ["validFrom", "issuanceDate"];
    let mut said = said.into_iter().map(|name| &one.document[name]);
    said.find_map(Value::as_str).unwrap_or_default()
}

/// What a credential says of its subject, in short.
fn claim(one: &CredentialView) -> String {
    let said = |name: &str| {
        one.document["credentialSubject"][name]
            .as_str()
            .unwrap_or("?")
    };
    match (one.score, one.kind.as_str()) {
        (Some(score), _) => format!("reputation {score}"),
        (_, "MembershipCredential") => format!("role {}", said("role")),
        (_, "CapabilityCredential") => {
            format!("may {} with {}", said("capability"), said("resource"))
        }
        (_, other) => other.to_owned(),
    }
}

/// A table of the stored credentials, in the order given.
fn table(width: Option<usize>, kept: &[CredentialView]) -> String {
    if kept.is_empty() {
        return "no credentials are kept here".to_owned();
    }
    let head = ["ID", "SINCE", "SAYS", "ISSUER", "SUBJECT", "STATUS", "", ""];
    let mut table = Table::new(&head);
    for one in kept {
        table.row([
            one.id.clone(),
            since(one).chars().take("2026-01-31".len()).collect(),
            claim(one),
            one.issuer.clone(),
            one.subject.clone(),
            one.status.clone(),
            if one.own { "own" } else { "" }.to_owned(),
            if one.public { "public" } else { "" }.to_owned(),
        ]);
    }
    table.render(width)
}

fn explanation(ctx: &Context, explained: &Value) -> String {
    let number = |value: &Value| format!("{:.4}", value.as_f64().unwrap_or(0.0));
    let steps = match explained["ring"].as_u64() {
        Some(0) => "a root: a twin of this node, or the node itself".to_owned(),
        Some(ring) => format!("{} from the roots", render::count(ring as usize, "step")),
        None => "nobody who is believed here vouches for it".to_owned(),
    };
    let mut text = format!("{} of 1: {steps}\n", number(&explained["standing"]));
    let shares = explained["shares"].as_array();
    if let Some(shares) = shares.filter(|shares| !shares.is_empty()) {
        let mut table = Table::new(&["ADDS", "ISSUER", "ITS STANDING", "SCORE", "FRESHNESS"]);
        for share in shares {
            table.row([
                number(&share["adds"]),
                share["issuer"].as_str().unwrap_or_default().to_owned(),
                number(&share["issuer_standing"]),
                number(&share["score"]),
                number(&share["freshness"]),
            ]);
        }
        text.push_str(&table.render(ctx.width));
    }
    if let Some(ignored) = explained["ignored"].as_u64().filter(|ignored| *ignored > 0) {
        let what = render::count(ignored as usize, "more credential");
        text.push_str(&format!("\n{what}, of no weight here"));
    }
    text
}

/// The `vc_verify` codes that mean the node cannot decide. They do not imply that the credential is invalid.
const UNDECIDED: [&str; 6] = [
    "context-missing",
    "context-unusable",
    "issuer-unreachable",
    "issuer-unsupported",
    "too-complex",
    "unsupported-proof",
];

fn verdict(checked: &Value, ctx: &Context) -> anyhow::Result<()> {
    let valid = checked["valid"] == true;
    let unknown =
        checked["revocation"] == "unknown" || UNDECIDED.iter().any(|code| checked["code"] == *code);
    let text = |member: &str| render::clean_line(checked[member].as_str().unwrap_or("?"));
    ctx.show(checked, || {
        if valid {
            let mut said = format!("{} {}", render::good("valid:"), text("type"));
            if checked["subject"].is_string() {
                said.push_str(&format!(" about {}", text("subject")));
            }
            said.push_str(&format!(", issued by {}", text("issuer")));
            if checked["understood"] == false {
                said.push_str(&format!(
                    "\nproof: {} holds\ncontent: {}",
                    text("proof"),
                    text("meaning")
                ));
            }
            said
        } else {
            let verdict = if unknown { "not known:" } else { "not valid:" };
            format!("{} {}", render::bad(verdict), text("reason"))
        }
    })?;
    if valid {
        return Ok(());
    }
    let (cause, next) = if unknown {
        (
            format!("the credential may hold or not: {}", text("reason")),
            "check it again when its issuer's node, or one that knows the issuer, can be reached",
        )
    } else {
        (
            format!("the credential is not valid: {}", text("reason")),
            "ask its issuer for a new one",
        )
    };
    let next = render::clean_line(checked["next"].as_str().unwrap_or(next));
    Err(CliError::after_output(cause, next).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_credential_is_listed_with_what_it_says_and_since_when() {
        let view = |kind: &str, subject: Value| -> CredentialView {
            serde_json::from_value(json!({
                "id": "bafy", "issuer": "did:key:a", "subject": "did:key:b", "type": kind,
                "score": subject["reputation_score"], "status": "valid", "own": true, "public": false,
                "document": {"validFrom": "2026-01-31T12:00:00Z", "credentialSubject": subject},
            }))
            .unwrap()
        };
        let kept = [
            view("ReputationCredential", json!({"reputation_score": 0.9})),
            view("MembershipCredential", json!({"role": "editor"})),
            view(
                "CapabilityCredential",
                json!({"capability": "print", "resource": "the printer"}),
            ),
        ];
        let text = table(None, &kept);
        for says in [
            "reputation 0.9",
            "role editor",
            "may print with the printer",
        ] {
            assert!(
                text.contains(&format!("  2026-01-31  {says}  ")),
                "{says}: {text}"
            );
        }
    }

    #[test]
    fn either_end_of_an_id_names_a_credential_if_no_other_has_it() {
        let find = |part: &str| whole_id(part, ["bafyone", "bafytwo"].into_iter()).ok();
        for part in ["bafyone", "bafyo", "ne"] {
            assert_eq!(find(part), Some("bafyone"), "{part}");
        }
        for part in ["bafy", "yon", ""] {
            assert_eq!(find(part), None, "{part}");
        }
    }

    #[test]
    fn who_issued_a_credential_hears_how_it_is_taken_back() {
        let issued = json!({"issuer": "did:key:a"});
        let told = about(&issued, true);
        assert!(told.contains("`pagi cred revoke bafy"), "{told}");
        assert!(told.contains("believe its issuer"), "{told}");
        assert!(!about(&issued, false).contains("told to the swarm"));
    }
}

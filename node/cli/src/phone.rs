//! `pagi phone`.

use std::net::IpAddr;

use anstyle::Ansi256Color;
use pagi_api::access::{Grant, Holder, PairPhone, Pairing, Phones, Right};
use qrcode::{EcLevel, QrCode, render::unicode::Dense1x2};

use crate::{Context, client::encode, select::OptionalTwinArg, token::table};

/// `pagi phone`.
#[derive(Debug, clap::Subcommand)]
pub enum PhoneCommand {
    /// Show a QR code that pairs a phone on the same network
    Pair {
        /// What to call the phone
        #[arg(default_value = "phone")]
        name: String,
        /// What it may do, with commas: read, ask, approve
        #[arg(long, value_delimiter = ',', default_value = "approve")]
        rights: Vec<Right>,
        #[command(flatten)]
        twin: OptionalTwinArg,
        /// The address of this machine to listen on [default: the one on the local network]
        #[arg(long, value_name = "IP")]
        address: Option<IpAddr>,
        /// The port to listen on [default: a free one]
        #[arg(long)]
        port: Option<u16>,
    },
    /// List the paired phones
    List,
    /// Shut a phone out at once
    Remove {
        /// The phone's name
        name: String,
    },
}

/// Pairs, lists or removes phones.
pub async fn phone(command: PhoneCommand, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    match command {
        PhoneCommand::Pair {
            name,
            rights,
            twin,
            address,
            port,
        } => {
            let grant = Grant {
                name,
                rights: rights.into_iter().collect(),
                twin_id: twin.resolve(&client).await?,
            };
            let pairing: Pairing = client
                .post(
                    "/phones",
                    &PairPhone {
                        grant,
                        address,
                        port,
                    },
                )
                .await?;
            let Pairing {
                url, fingerprint, ..
            } = &pairing;
            let code = qr(url)?;
            ctx.show(&pairing, || format!(
                "{code}Scan this with a phone on the same network. It works once, within five minutes:\n{url}\n\n\
                 The browser will warn you, because this node made its certificate itself.\n\
                 Go on only if the certificate has this SHA-256 fingerprint:\n{fingerprint}"
            ))
        }
        PhoneCommand::List => {
            let all: Phones = client.get("/phones").await?;
            let phones = table(&all.phones, "No phones. `pagi phone pair` pairs one.", ctx);
            let listener = match (&all.url, &all.fingerprint) {
                (Some(url), Some(fingerprint)) => {
                    format!("Listening at {url}\nSHA-256 fingerprint: {fingerprint}")
                }
                _ if all.phones.is_empty() => String::new(),
                _ => {
                    "Their address is not available. If it has changed, remove them and pair again."
                        .into()
                }
            };
            ctx.show(&all, || format!("{}\n{listener}", phones.trim_end()))
        }
        PhoneCommand::Remove { name } => {
            let gone: Holder = client.delete(&format!("/phones/{}", encode(&name))).await?;
            ctx.show(&gone, || format!("The phone `{name}` is removed."))
        }
    }
}

/// Black on white in every theme, because not all cameras read an inverted code.
fn qr(url: &str) -> anyhow::Result<String> {
    let style = Ansi256Color(16).on(Ansi256Color(231));
    let code = QrCode::with_error_correction_level(url, EcLevel::L)?
        .render::<Dense1x2>()
        .build();
    Ok(code
        .lines()
        .map(|line| format!("{style}{line}{style:#}\n"))
        .collect())
}

//! Which twin stands behind each account.

use std::{sync::Arc, time::Duration};

use pagi_api::twins::Twin;
use pagi_bridge::{Context, Fault, FaultKind, Node};

use crate::{
    keys::StoredKey,
    records::{ACCOUNTS, Account},
    settings::{Settings, Wanted},
    site::Site,
    store::{Read, Store, Transaction, blocking},
};

const NODE_TIMEOUT: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_secs(600);

/// The node's twins.
///
/// # Errors
/// A [`Fault`] if the node does not answer in time.
pub async fn twins(node: &Node) -> Result<Vec<Twin>, Fault> {
    let twins = tokio::time::timeout(NODE_TIMEOUT, node.get("/twins")).await;
    let late = |_| {
        Fault::new(
            FaultKind::Failed,
            "the node does not answer",
            "see `pagi doctor`",
        )
    };
    Ok(twins.map_err(late)??)
}

fn name_of(twin: &Twin) -> Option<String> {
    twin.state["name"].as_str().map(str::to_owned)
}

/// The twin that the settings mean, by the same rules as `--twin`.
fn choose<'a>(twins: &'a [Twin], wanted: &Wanted) -> Result<&'a Twin, Fault> {
    let Some(given) = &wanted.twin else {
        let active = twins.iter().filter(|twin| twin.is_active());
        let oldest = active.min_by_key(|twin| twin.created_at.parse::<jiff::Timestamp>().ok());
        let next = "make one with `pagi twin create`";
        return oldest.ok_or_else(|| Fault::new(FaultKind::Invalid, "no twin is active", next));
    };
    let exact = |twin: &&Twin| twin.did == *given || name_of(twin).as_ref() == Some(given);
    let mut found: Vec<&Twin> = twins.iter().filter(exact).collect();
    if found.is_empty() {
        found.extend(twins.iter().filter(|twin| twin.twin_id.starts_with(given)));
    }
    match found[..] {
        [twin] => Ok(twin),
        _ => Err(Fault::new(
            FaultKind::Invalid,
            format!("`{given}` stands for {} twins", found.len()),
            "give one id from `pagi twin list` in --set actors=NAME:TWIN",
        )),
    }
}

/// Stores an account for each that the settings name. One that is known needs no answer from the node, which may
/// still be starting.
///
/// # Errors
/// [`FaultKind::Invalid`] if a twin is not there, or is named twice.
pub async fn prepare(settings: &Settings, store: &Store, context: &Context) -> Result<(), Fault> {
    let mut accounts = Vec::<(String, Account)>::new();
    for wanted in &settings.actors {
        let account = match store.get(&ACCOUNTS, &wanted.name)? {
            Some(known) if known.wanted == wanted.twin => known,
            known => {
                let twins = twins(&context.node).await?;
                let twin = choose(&twins, wanted)?;
                let generate = || Ok::<_, Fault>((StoredKey::generate()?, 0));
                // Followers know the key, so it stays when another twin takes the account over.
                let (key, public_notes) = match known {
                    Some(known) => (known.key, known.public_notes),
                    None => blocking(generate).await?,
                };
                Account {
                    wanted: wanted.twin.clone(),
                    twin_id: twin.twin_id.clone(),
                    did: twin.did.clone(),
                    display_name: name_of(twin),
                    key,
                    public_notes,
                }
            }
        };
        let mut others = accounts.iter();
        if let Some((other, _)) = others.find(|(_, other)| other.twin_id == account.twin_id) {
            return Err(Fault::new(
                FaultKind::Invalid,
                format!("`{other}` and `{}` are the same twin", wanted.name),
                "give each account its own with --set actors=NAME:TWIN,NAME:TWIN",
            ));
        }
        accounts.push((wanted.name.clone(), account));
    }
    let put = move |tx: &mut Transaction<'_>| {
        let mut accounts = accounts.iter();
        accounts.try_for_each(|(name, account)| tx.put(&ACCOUNTS, name, account))
    };
    Ok(store.write(put).await?)
}

/// Follows changes to the twins' names and keys, for ever.
pub async fn keep_current(site: Arc<Site>) {
    loop {
        let pause = match refresh(&site).await {
            Ok(()) => LOOK_AGAIN,
            Err(_) => NODE_TIMEOUT,
        };
        tokio::time::sleep(pause).await;
    }
}

async fn refresh(site: &Site) -> Result<(), Fault> {
    let twins = twins(&site.node).await?;
    let written = site.store.write(move |tx| {
        for (name, mut account) in tx.all(&ACCOUNTS, "")? {
            if let Some(twin) = twins.iter().find(|twin| twin.twin_id == account.twin_id) {
                (account.did, account.display_name) = (twin.did.clone(), name_of(twin));
                tx.put(&ACCOUNTS, &name, &account)?;
            }
        }
        Ok(())
    });
    written.await
}

//! Checks the published Rust client, on its default settings, against a running broker. `../rust.sh` starts the broker
//! and creates the streams and the cache. With a stream and a number of subscribers, it runs only `crowd`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use felix_client::{
    AckMode, Client, ClientConfig, ClusterSubscription, CommitOp, ConditionalWrite,
    CursorErrorReason, ShardEvent, StartPosition, SubscribeCursorError, quic_client_config,
    root_store_from_pem_file,
};

const TENANT: &str = "dev";
const NAMESPACE: &str = "default";
const ACKED: AckMode = AckMode::PerMessage;
/// Turns a hang into a failure. It is not a speed target.
const TIMEOUT: Duration = Duration::from_secs(120);

#[tokio::main]
async fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [addr, ca_file, token_file, rest @ ..] = args.as_slice() else {
        bail!("usage: felix-conformance ADDR CA_FILE TOKEN_FILE [STREAM SUBSCRIBERS]");
    };
    let roots = Arc::new(root_store_from_pem_file(ca_file)?);
    let mut config = ClientConfig::optimized_defaults(quic_client_config(Some(roots), true)?);
    config.auth_tenant_id = Some(TENANT.into());
    config.auth_token = Some(std::fs::read_to_string(token_file)?.trim().into());
    let client = Arc::new(Client::connect(&[addr.parse()?], "localhost", config).await?);

    if let [stream, subscribers] = rest {
        return check("crowd", crowd(&client, stream, subscribers.parse()?)).await;
    }
    check("live delivery", live_delivery(&client)).await?;
    check("history", history(&client)).await?;
    check("keys on several shards", keyed(&client)).await?;
    check("consumer group", consumer_group(&client)).await?;
    check("cache", cache(&client)).await?;
    check("commits", commits(&client)).await
}

async fn check(name: &str, case: impl Future<Output = Result<()>>) -> Result<()> {
    tokio::time::timeout(TIMEOUT, case)
        .await
        .with_context(|| format!("{name} did not finish"))?
        .with_context(|| format!("{name} failed"))?;
    println!("ok: {name}");
    Ok(())
}

fn numbered(count: usize) -> Vec<Vec<u8>> {
    (0..count).map(|n| format!("record {n}").into()).collect()
}

/// Asserts that the next events are `payloads`, at consecutive offsets from `first`.
async fn expect(events: &mut ClusterSubscription, first: u64, payloads: &[Vec<u8>]) -> Result<()> {
    for (offset, payload) in (first..).zip(payloads) {
        let event = events.next_event().await?.context("subscription ended")?;
        assert_eq!(event.offset, Some(offset));
        assert!(event.payload == *payload, "wrong payload at {offset}");
    }
    Ok(())
}

async fn live_delivery(client: &Arc<Client>) -> Result<()> {
    let mut events = client.subscribe(TENANT, NAMESPACE, "live").await?;
    // The last record spans many packets.
    let singles = [b"first".to_vec(), (0..=255).collect(), vec![7; 200_000]];
    for (offset, payload) in (0..).zip(singles.clone()) {
        let stored = client.publish(TENANT, NAMESPACE, "live", payload, ACKED);
        assert_eq!(stored.await?, Some(offset));
    }
    expect(&mut events, 0, &singles).await?;

    let batch = numbered(100);
    let stored = client.publish_batch(TENANT, NAMESPACE, "live", batch.clone(), AckMode::PerBatch);
    assert_eq!(stored.await?, Some(3));
    expect(&mut events, 3, &batch).await
}

/// Many subscribers receive each record once and in order.
async fn crowd(client: &Arc<Client>, stream: &str, subscribers: usize) -> Result<()> {
    let mut subscriptions = Vec::new();
    for _ in 0..subscribers {
        subscriptions.push(client.subscribe(TENANT, NAMESPACE, stream).await?);
    }
    for payload in numbered(10) {
        let stored = client.publish(TENANT, NAMESPACE, stream, payload.clone(), ACKED);
        let offset = stored.await?.context("the publish returned no offset")?;
        for events in &mut subscriptions {
            expect(events, offset, std::slice::from_ref(&payload)).await?;
        }
    }
    Ok(())
}

async fn history(client: &Arc<Client>) -> Result<()> {
    let records = numbered(200);
    let producer = client.idempotent_producer().await?;
    for batch in records.chunks(20) {
        producer
            .publish_batch(TENANT, NAMESPACE, "history", batch.to_vec())
            .await?;
    }
    producer.close().await?;

    let subscribe = |start| client.subscribe_from(TENANT, NAMESPACE, "history", Some(start));
    expect(&mut subscribe(StartPosition::Earliest).await?, 0, &records).await?;
    let mut middle = subscribe(StartPosition::Offset(150)).await?;
    expect(&mut middle, 150, &records[150..]).await?;

    let Err(error) = subscribe(StartPosition::Offset(1000)).await else {
        bail!("subscribed beyond the end of the stream");
    };
    let cursor = error.downcast::<SubscribeCursorError>()?;
    assert_eq!(cursor.reason, CursorErrorReason::InFuture);
    assert_eq!((cursor.requested, cursor.available), (1000, 200));

    let page = client.read(TENANT, NAMESPACE, "history", 0, 10, None, 5);
    let page = page.await?;
    let payloads: Vec<_> = page.records.iter().map(|r| r.payload.to_vec()).collect();
    assert_eq!(payloads, records[10..15]);
    assert_eq!(page.next_offset, 15);
    Ok(())
}

/// Every key stays on one shard, and its records arrive once and in order.
async fn keyed(client: &Arc<Client>) -> Result<()> {
    const KEYS: u8 = 16;
    const ROUNDS: u8 = 5;
    for round in 0..ROUNDS {
        for key in 0..KEYS {
            let (name, payload) = (format!("key{key}").into(), vec![key, round]);
            client
                .publish_keyed(TENANT, NAMESPACE, "keyed", payload, name, ACKED)
                .await?;
        }
    }

    let mut events = client
        .subscribe_sharded(TENANT, NAMESPACE, "keyed", Some(StartPosition::Earliest))
        .await?;
    assert_eq!(events.shards(), 4);
    let mut keys = HashMap::new();
    for _ in 0..KEYS * ROUNDS {
        let next = events.next().await;
        let Some(ShardEvent::Record { shard, event }) = next else {
            bail!("got {next:?}, want a record");
        };
        let (key, round) = (event.payload[0], event.payload[1]);
        let expected = keys.entry(key).or_insert((shard, 0));
        assert_eq!((shard, round), *expected, "shard and round of key {key}");
        expected.1 += 1;
    }
    let spread = keys.values().any(|(shard, _)| *shard != keys[&0].0);
    assert!(spread, "all keys are on one shard");
    Ok(())
}

async fn consumer_group(client: &Arc<Client>) -> Result<()> {
    client
        .publish_batch(TENANT, NAMESPACE, "jobs", numbered(2), AckMode::PerBatch)
        .await?;
    let poll = || client.group_poll(TENANT, NAMESPACE, "jobs", 0, "workers", 10);
    let claimed = poll().await?;
    let payloads: Vec<_> = claimed.iter().map(|r| r.payload.to_vec()).collect();
    assert_eq!(payloads, numbered(2));

    client
        .group_ack(TENANT, NAMESPACE, "jobs", 0, "workers", claimed[0].offset)
        .await?;
    client
        .group_nack(TENANT, NAMESPACE, "jobs", 0, "workers", &claimed[1])
        .await?;
    let again = poll().await?;
    let again: Vec<_> = again.iter().map(|r| (r.offset, r.attempts)).collect();
    assert_eq!(again, [(1, 2)]);
    Ok(())
}

async fn cache(client: &Arc<Client>) -> Result<()> {
    let get = || client.cache_get(TENANT, NAMESPACE, "settings", "colour");
    client
        .cache_put(TENANT, NAMESPACE, "settings", "colour", "blue".into(), None)
        .await?;
    assert_eq!(get().await?, Some("blue".into()));
    let removed = client.cache_delete(TENANT, NAMESPACE, "settings", "colour");
    assert_eq!(removed.await?, Some("blue".into()));
    assert_eq!(get().await?, None);

    let add = |delta| client.counter_add(TENANT, NAMESPACE, "settings", "visits", delta);
    assert_eq!(add(5).await?, 5);
    assert_eq!(add(-7).await?, -2);
    Ok(())
}

async fn commits(client: &Arc<Client>) -> Result<()> {
    let commit = |status: &'static str| {
        let ops = vec![
            CommitOp::publish("orders", status),
            CommitOp::put("orders", "status", status),
        ];
        client.commit_if(TENANT, NAMESPACE, b"order-7", ops, 0)
    };
    assert_eq!(
        commit("paid").await?,
        ConditionalWrite::Written { offset: 0 }
    );
    assert_eq!(commit("lost").await?, ConditionalWrite::Refused { tail: 1 });

    let state = client.state_get(TENANT, NAMESPACE, "orders", b"order-7", "status");
    let state = state.await?;
    assert_eq!((state.value, state.version), (Some("paid".into()), Some(0)));
    Ok(())
}

// The official Rust client, unchanged, through those checks of cluster-tests/e2e/clients/send-receive.d/checks.txt that it offers.
// usage: e2e ENDPOINT ACCESS_KEY SECRET_KEY COUNT
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::{Message, MessageBuilder, MessageView};
use rocketmq::{Producer, SimpleConsumer};

const BODY_MAX: usize = (4 << 20) - 8192; // a frame of 4 MiB is this client's limit
const SIZES: [usize; 16] = [1, 2, 3, 7, 64, 100, 255, 256, 257, 500, 1000, 1023, 1024, 1025, 1500, 2048];
const TAGS: [&str; 5] = ["red", "green", "blue", "TagA", ""];

/// The messages are those of corpus.js.
fn body(i: usize) -> Vec<u8> {
    let size = match i {
        _ if i % 2500 == 11 => BODY_MAX,
        _ if i % 1000 == 7 => 1 << 20,
        _ if i % 500 == 3 => 300000 + i % 977,
        _ if i % 100 == 1 => 65536 - 3 + i % 7,
        _ => SIZES[i % SIZES.len()],
    };
    (0..size).map(|j| (i * 31 + j * 7 + (j >> 8)) as u8).collect()
}

fn message(topic: &str, i: usize) -> impl Message {
    let mut builder = MessageBuilder::builder()
        .set_topic(topic)
        .set_body(body(i))
        .set_keys((0..i % 3).map(|k| format!("key-{i}-{k}")).collect::<Vec<String>>())
        .set_properties(HashMap::from([
            ("i".to_string(), i.to_string()),
            ("grüße".to_string(), format!("welt-{i}-世界-😀")),
        ]));
    if !TAGS[i % 5].is_empty() {
        builder = builder.set_tag(TAGS[i % 5]);
    }
    builder.build().unwrap()
}

fn cluster(secret: &str, tls: bool) -> ClientOption {
    let args: Vec<String> = std::env::args().collect();
    let mut option = ClientOption::default();
    option.set_access_url(&args[1]);
    option.set_enable_tls(tls);
    option.set_access_key(&args[2]);
    option.set_secret_key(secret);
    option.set_timeout(Duration::from_secs(10));
    option.set_long_polling_timeout(Duration::from_secs(3));
    option
}

fn secret() -> String {
    std::env::args().nth(3).unwrap()
}

async fn producer(topic: &str, secret: &str, tls: bool) -> Result<Producer, String> {
    let mut option = ProducerOption::default();
    option.set_topics(vec![topic]);
    let mut producer = Producer::new(option, cluster(secret, tls)).map_err(|e| e.to_string())?;
    producer.start().await.map_err(|e| e.to_string())?;
    Ok(producer)
}

async fn consumer(topic: &str, group: &str) -> SimpleConsumer {
    consumer_by(topic, group, true).await
}

async fn consumer_by(topic: &str, group: &str, tls: bool) -> SimpleConsumer {
    let mut option = SimpleConsumerOption::default();
    option.set_topics(vec![topic]);
    option.set_consumer_group(group);
    let mut consumer = SimpleConsumer::new(option, cluster(&secret(), tls)).unwrap();
    consumer.start().await.unwrap();
    consumer
}

async fn send_all(topic: &str, count: usize) -> HashMap<String, usize> {
    send_by(topic, count, true).await
}

async fn send_by(topic: &str, count: usize, tls: bool) -> HashMap<String, usize> {
    let producer = producer(topic, &secret(), tls).await.unwrap();
    let (ids, next) = (Mutex::new(HashMap::new()), AtomicUsize::new(0));
    let work = || async {
        loop {
            let i = next.fetch_add(1, Ordering::Relaxed);
            if i >= count {
                return;
            }
            let receipt = producer.send(message(topic, i)).await.unwrap();
            ids.lock().unwrap().insert(receipt.message_id().to_string(), i);
        }
    };
    tokio::join!(work(), work(), work(), work(), work(), work(), work(), work());
    let ids = ids.into_inner().unwrap();
    producer.shutdown().await.unwrap();
    ids
}

fn number(view: &MessageView) -> usize {
    view.properties()["i"].parse().unwrap()
}

fn difference(view: &MessageView) -> String {
    let i = number(view);
    if view.body() != body(i) {
        return format!("message {i}: body of {} bytes differs; ", view.body().len());
    }
    if view.tag().unwrap_or("") != TAGS[i % 5] || view.keys().len() != i % 3 {
        return format!("message {i}: tag {:?}, keys {:?}; ", view.tag(), view.keys());
    }
    if view.properties()["grüße"] != format!("welt-{i}-世界-😀") {
        return format!("message {i}: properties {:?}; ", view.properties());
    }
    String::new()
}

static EXCUSES: AtomicUsize = AtomicUsize::new(0);

/// A poll that ran out of time may have had messages: they come a second time, and rightly so. Each such poll excuses
/// as many as it could have had; other errors excuse nothing.
async fn receive(consumer: &SimpleConsumer, topic: &str, tag: &str, invisible_s: u64) -> Vec<MessageView> {
    const LIMIT: i32 = 32;
    let filter = FilterExpression::new(FilterType::Tag, tag);
    match consumer.receive_with(topic, &filter, LIMIT, Duration::from_secs(invisible_s)).await {
        Ok(views) => views,
        Err(error) => {
            let text = format!("{error} {error:?}").to_lowercase();
            if ["deadline", "timeout", "timed out", "time out"].iter().any(|word| text.contains(word)) {
                EXCUSES.fetch_add(LIMIT as usize, Ordering::Relaxed);
            }
            println!("# rust: receive: {error}");
            tokio::time::sleep(Duration::from_millis(100)).await;
            Vec::new()
        }
    }
}

fn excused() -> bool {
    EXCUSES.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
}

async fn simple(topic: &str, group: &str, count: usize, ids: &HashMap<String, usize>, tls: bool) -> String {
    let consumer = consumer_by(topic, group, tls).await;
    let mut seen: HashMap<usize, String> = HashMap::new();
    let (mut trouble, mut last) = (String::new(), Instant::now());
    if ids.len() != count {
        trouble += &format!("{count} sends have {} ids; ", ids.len());
    }
    while seen.len() < count && last.elapsed() < Duration::from_secs(30) {
        for view in receive(&consumer, topic, "*", 20).await {
            trouble += &difference(&view);
            let twice = seen.insert(number(&view), view.message_id().to_string()).is_some();
            if (twice || view.delivery_attempt() != 1) && !excused() {
                trouble += &format!("message {}: attempt {}; ", number(&view), view.delivery_attempt());
            }
            consumer.ack(&view).await.unwrap();
            last = Instant::now();
        }
    }
    for (id, i) in ids {
        if seen.get(i) != Some(id) {
            trouble += &format!("message {i} did not come; ");
        }
    }
    consumer.shutdown().await.unwrap();
    trouble
}

/// All messages of a batch get a place of their own, in order, in one queue.
async fn batch(topic: &str, group: &str) -> String {
    let producer = producer(topic, &secret(), true).await.unwrap();
    let messages: Vec<_> = (20..40).map(|i| message(topic, i)).collect();
    let receipts = producer.batch_send(messages).await.unwrap();
    producer.shutdown().await.unwrap();
    let ids: HashSet<String> = receipts.iter().map(|receipt| receipt.message_id().to_string()).collect();
    let consumer = consumer(topic, group).await;
    let (mut got, mut trouble, started) = (HashSet::new(), String::new(), Instant::now());
    while got.len() < 20 && started.elapsed() < Duration::from_secs(60) {
        for view in receive(&consumer, topic, "*", 60).await {
            trouble += &difference(&view);
            got.insert(view.message_id().to_string());
            consumer.ack(&view).await.unwrap();
        }
    }
    consumer.shutdown().await.unwrap();
    if ids.len() != 20 || got != ids {
        trouble += &format!("{} receipts, {} came", ids.len(), got.len());
    }
    trouble
}

/// Takes until so many are acknowledged or the time is over.
async fn take(consumer: &SimpleConsumer, topic: &str, all: &mut Redelivery, wanted: usize, limit: Duration) {
    let started = Instant::now();
    while all.acked.len() != wanted && started.elapsed() < limit {
        let asked = Instant::now(); // it is invisible from a later time on
        for view in receive(consumer, topic, "*", 10).await {
            let (i, attempt) = (number(&view), view.delivery_attempt());
            let before = all.seen.insert(i, (attempt, asked));
            if all.acked.contains(&i) {
                all.trouble += &format!("{i} was acknowledged and came again; ");
            }
            if attempt != before.map_or(0, |(attempt, _)| attempt) + 1 && !excused() {
                all.trouble += &format!("{i}: attempt {attempt} after {before:?}; ");
            }
            if before.is_some_and(|(_, asked)| asked.elapsed() < Duration::from_millis(9900)) {
                all.trouble += &format!("{i} came back too early; ");
            }
            if before.is_some() || i % 2 == 0 {
                consumer.ack(&view).await.unwrap();
                all.acked.insert(i);
            }
        }
    }
}

#[derive(Default)]
struct Redelivery {
    seen: HashMap<usize, (i32, Instant)>,
    acked: HashSet<usize>,
    trouble: String,
}

/// What is not acknowledged comes back with the next attempt after its invisible time; the rest never.
async fn redelivery(topic: &str, group: &str) -> String {
    let count = send_all(topic, 20).await.len();
    let consumer = consumer(topic, group).await;
    let mut all = Redelivery::default();
    take(&consumer, topic, &mut all, count, Duration::from_secs(90)).await;
    if all.acked.len() != count {
        all.trouble += &format!("{} of {count} came, {} as often as they should; ", all.seen.len(), all.acked.len());
    }
    take(&consumer, topic, &mut all, usize::MAX, Duration::from_secs(12)).await;
    consumer.shutdown().await.unwrap();
    all.trouble
}

/// A group of two attempts: then the message is in %DLQ%group, whole, and no longer the group's.
async fn dead(topic: &str, group: &str) -> String {
    let ids = send_all(topic, 1).await;
    let failing = consumer(topic, group).await;
    let (mut attempts, mut until) = (Vec::new(), Instant::now() + Duration::from_secs(90));
    while Instant::now() < until {
        for view in receive(&failing, topic, "*", 10).await {
            attempts.push(view.delivery_attempt());
            if attempts.len() == 2 {
                until = Instant::now() + Duration::from_secs(13); // would a third come, it were by then
            }
        }
    }
    let letters_topic = format!("%DLQ%{group}");
    let letters = consumer(&letters_topic, &format!("{group}-letters")).await;
    let (mut got, started) = (Vec::new(), Instant::now());
    while got.is_empty() && started.elapsed() < Duration::from_secs(60) {
        got = receive(&letters, &letters_topic, "*", 30).await;
    }
    for view in &got {
        letters.ack(view).await.unwrap();
    }
    let good = got.len() == 1
        && ids.contains_key(got[0].message_id())
        && got[0].delivery_attempt() == 1
        && difference(&got[0]).is_empty();
    if good && attempts == [1, 2] {
        String::new()
    } else {
        format!("attempts {attempts:?}, {} letters", got.len())
    }
}

async fn filtered(topic: &str, group: &str) -> String {
    let ids = send_all(topic, 100).await;
    let consumer = consumer(topic, group).await;
    let (mut got, mut until) = (Vec::new(), Instant::now() + Duration::from_secs(60));
    while Instant::now() < until {
        for view in receive(&consumer, topic, "red || blue", 120).await {
            got.push(view.tag().unwrap_or("").to_string());
            consumer.ack(&view).await.unwrap();
        }
        if got.len() == 2 * ids.len() / 5 {
            until = until.min(Instant::now() + Duration::from_secs(3)); // would the others come, it were by now
        }
    }
    let wrong = got.iter().filter(|tag| *tag != "red" && *tag != "blue").count();
    if got.len() == 2 * ids.len() / 5 && wrong == 0 {
        String::new()
    } else {
        format!("{} came, {wrong} with another tag", got.len())
    }
}

/// This client says at the send that a start failed; who waits for another's question is not told the answer's code.
async fn refused(topic: &str, secret: &str, code: &str) -> String {
    let mut error = String::new();
    for _ in 0..5 {
        error = match producer(topic, secret, true).await {
            Err(error) => error,
            Ok(producer) => match producer.send(message(topic, 1)).await {
                Err(error) => error.to_string(),
                Ok(_) => return "it was sent".to_string(),
            },
        };
        if error.contains(&format!("code: {code}")) {
            return String::new();
        }
    }
    format!("another error: {error}")
}

#[tokio::main]
async fn main() {
    let count: usize = std::env::args().nth(4).unwrap().parse().unwrap();
    let totals = Arc::new(Mutex::new((0, 0)));
    let counted = totals.clone();
    let check = move |name: &str, complaint: String| {
        let mut totals = counted.lock().unwrap();
        if complaint.is_empty() {
            totals.0 += 1;
            println!("ok - rust: {name}");
        } else {
            totals.1 += 1;
            println!("not ok - rust: {name}: {}", complaint.chars().take(300).collect::<String>());
        }
    };
    let ids = send_all("e2e-rust-all", count).await;
    let clear = async {
        let ids = send_by("e2e-rust-clear", 200, false).await;
        simple("e2e-rust-clear", "e2e-rust-clear", 200, &ids, false).await
    };
    let (all, clear) = tokio::join!(simple("e2e-rust-all", "e2e-rust-simple", count, &ids, true), clear);
    check("exact set by simple consumers", all);
    check("exact set in clear text", clear);
    println!("# rust: from now on it mostly waits");
    let (again, dying, tags, batched) = tokio::join!(
        redelivery("e2e-rust-again", "e2e-rust-again"),
        dead("e2e-rust-dead", "e2e-rust-dead"),
        filtered("e2e-rust-tags", "e2e-rust-tags"),
        batch("e2e-rust-batch", "e2e-rust-batch"),
    );
    check("a batch is whole", batched);
    check("tags filter", tags);
    check("unacknowledged comes again after its time, acknowledged never", again);
    check("after the last attempt it is a dead letter", dying);
    check("a wrong secret is refused", refused("e2e-rust-all", "wrong", "UNAUTHORIZED").await);
    check("an unknown topic is refused", refused("no-such-topic", &secret(), "TOPIC_NOT_FOUND").await);
    let (passed, failed) = *totals.lock().unwrap();
    println!("{passed} passed, {failed} failed");
    std::process::exit(if failed == 0 { 0 } else { 1 });
}

// Load by the official Rust client with a history of what it asked and heard, for cluster-tests/lib/judge_load.py.
// usage: load ENDPOINT ACCESS_KEY SECRET_KEY TOPIC GROUP HISTORY.JSONL STOPFILE
use std::collections::{HashMap, HashSet};
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use base64::Engine;
use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::{AckMessageEntry, MessageBuilder, MessageView};
use rocketmq::{Producer, SimpleConsumer};

struct Run {
    topic: String,
    stop: String,
    pause: Duration,
    history: Mutex<std::io::BufWriter<std::fs::File>>,
    next: AtomicUsize,
    sent: Mutex<HashSet<usize>>,
    got: Mutex<HashSet<usize>>,
    left: Mutex<HashSet<usize>>, // not acknowledged, to come again
    news: Mutex<Instant>,
}

fn now() -> u128 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()
}

fn body(n: usize) -> Vec<u8> {
    let mut text = format!("{n}:");
    while text.len() < 20 + n % 3000 {
        text += &(n % 10).to_string();
    }
    text.into_bytes()
}

fn text(error: impl std::fmt::Display) -> String {
    let plain = |c: char| if (' '..='~').contains(&c) && c != '"' && c != '\\' { c } else { '\'' };
    error.to_string().chars().take(120).map(plain).collect()
}

/// Our receipts say where a message stands: shard at 26, queue at 34, offset at 38, attempt at 46.
fn place(view: &MessageView) -> String {
    let raw = URL_SAFE_NO_PAD.decode(view.receipt_handle().trim_end_matches('=')).unwrap();
    let number = |at: usize, bytes: usize| raw[at..at + bytes].iter().rev().fold(0u64, |sum, b| sum << 8 | *b as u64);
    format!(
        r#""place":"{}/{}","offset":{},"attempt":{}"#,
        number(26, 8), number(34, 4), number(38, 8), number(46, 4)
    )
}

impl Run {
    fn write(&self, event: String) {
        writeln!(self.history.lock().unwrap(), r#"{{{event},"at":{}}}"#, now()).unwrap();
    }

    fn stopped(&self) -> bool {
        Path::new(&self.stop).exists()
    }

    async fn produce(&self, producer: &Producer) {
        while !self.stopped() {
            let n = self.next.fetch_add(1, Ordering::Relaxed);
            let message = MessageBuilder::builder().set_topic(&self.topic).set_body(body(n))
                .set_properties(HashMap::from([("n".to_string(), n.to_string())])).build().unwrap();
            self.write(format!(r#""t":"send","n":{n}"#));
            match producer.send(message).await {
                Ok(_) => {
                    self.sent.lock().unwrap().insert(n);
                    self.write(format!(r#""t":"sent","n":{n}"#));
                }
                Err(error) => self.write(format!(r#""t":"uncertain","n":{n},"text":"{}""#, text(error))),
            }
            tokio::time::sleep(self.pause).await;
        }
    }

    async fn take(&self, consumer: &SimpleConsumer, view: &MessageView, started: u128) {
        let (n, stands, attempt) = (view.properties()["n"].parse().unwrap(), place(view), view.delivery_attempt());
        self.got.lock().unwrap().insert(n);
        *self.news.lock().unwrap() = Instant::now();
        let good = view.body() == body(n);
        self.write(format!(r#""t":"got","n":{n},{stands},"told":{attempt},"started":{started},"good":{good}"#));
        if n % 50 == 9 && attempt == 1 {
            self.left.lock().unwrap().insert(n);
            return;
        }
        self.left.lock().unwrap().remove(&n);
        match consumer.ack(view).await {
            Ok(_) => self.write(format!(r#""t":"acked","n":{n},{stands}"#)),
            Err(error) => self.write(format!(r#""t":"ack-uncertain","n":{n},{stands},"text":"{}""#, text(error))),
        }
    }

    fn over(&self) -> bool {
        let silence = self.news.lock().unwrap().elapsed().as_secs();
        self.stopped()
            && (silence > 45
                || (silence > 13
                    && self.left.lock().unwrap().is_empty()
                    && self.sent.lock().unwrap().is_subset(&self.got.lock().unwrap())))
    }

    async fn consume(&self, consumer: &SimpleConsumer) {
        let all = FilterExpression::new(FilterType::Tag, "*");
        while !self.over() {
            let started = now();
            match consumer.receive_with(&self.topic, &all, 16, Duration::from_secs(10)).await {
                Ok(views) => {
                    for view in &views {
                        self.take(consumer, view, started).await;
                    }
                }
                Err(error) => {
                    self.write(format!(r#""t":"receive-error","text":"{}""#, text(error)));
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
}

#[tokio::main]
async fn main() {
    let args: Vec<String> = std::env::args().collect();
    let pause = std::env::var("TIDE_LOAD_PAUSE_MS").map_or(0, |value| value.parse().unwrap());
    let run = Run {
        topic: args[4].clone(),
        stop: args[7].clone(),
        pause: Duration::from_millis(pause),
        history: Mutex::new(std::io::BufWriter::new(std::fs::File::create(&args[6]).unwrap())),
        next: AtomicUsize::new(0),
        sent: Mutex::default(),
        got: Mutex::default(),
        left: Mutex::default(),
        news: Mutex::new(Instant::now()),
    };
    let mut cluster = ClientOption::default();
    cluster.set_access_url(&args[1]);
    cluster.set_enable_tls(true);
    cluster.set_access_key(&args[2]);
    cluster.set_secret_key(&args[3]);
    cluster.set_long_polling_timeout(Duration::from_secs(2));
    let mut option = ProducerOption::default();
    option.set_topics(vec![&args[4]]);
    let mut producer = Producer::new(option, cluster.clone()).unwrap();
    producer.start().await.unwrap();
    let mut option = SimpleConsumerOption::default();
    option.set_topics(vec![&args[4]]);
    option.set_consumer_group(&args[5]);
    let mut consumer = SimpleConsumer::new(option, cluster).unwrap();
    consumer.start().await.unwrap();
    tokio::join!(
        run.produce(&producer), run.produce(&producer), run.produce(&producer), run.produce(&producer),
        run.consume(&consumer), run.consume(&consumer), run.consume(&consumer), run.consume(&consumer),
    );
    run.history.lock().unwrap().flush().unwrap();
    std::process::exit(0);
}

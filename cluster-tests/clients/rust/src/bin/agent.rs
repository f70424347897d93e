// The official Rust client does what it is told and says what happened, in the words of cluster-tests/lib/application/agent.py.
// usage: agent ENDPOINTS ACCESS_KEY SECRET_KEY OUT
use std::collections::HashMap;
use std::error::Error;
use std::fs::File;
use std::future::Future;
use std::io::Write;
use std::pin::Pin;
use std::sync::{Arc, LazyLock, Mutex, OnceLock};
use std::time::Duration;

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::error::ClientError;
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::{AckMessageEntry, MessageBuilder, MessageView};
use rocketmq::model::transaction::{Transaction, TransactionResolution};
use rocketmq::{Producer, SimpleConsumer};

type Table<T> = LazyLock<Mutex<HashMap<String, T>>>;
/// Ends a transaction, whose type has no name: true commits.
type End = Box<dyn FnOnce(bool) -> Pin<Box<dyn Future<Output = Result<(), ClientError>> + Send>> + Send>;

static OUT: LazyLock<Mutex<File>> = LazyLock::new(|| Mutex::new(File::create(argument(4)).unwrap()));
static PRODUCER: OnceLock<Producer> = OnceLock::new();
static CONSUMERS: Table<Arc<SimpleConsumer>> = LazyLock::new(Mutex::default);
static VIEWS: Table<Arc<MessageView>> = LazyLock::new(Mutex::default);
static TRANSACTIONS: Table<End> = LazyLock::new(Mutex::default);
static DECISIONS: Table<String> = LazyLock::new(Mutex::default);

fn argument(index: usize) -> String {
    std::env::args().nth(index).unwrap()
}

fn say(line: String) {
    OUT.lock().unwrap().write_all((line.replace('\n', " ") + "\n").as_bytes()).unwrap();
}

fn get<T: Clone>(table: &Table<T>, key: &str) -> Option<T> {
    table.lock().unwrap().get(key).cloned()
}

fn put<T>(table: &Table<T>, key: &str, value: T) {
    table.lock().unwrap().insert(key.to_string(), value);
}

fn cluster() -> ClientOption {
    let mut option = ClientOption::default();
    option.set_access_url(argument(1));
    option.set_enable_tls(false);
    option.set_access_key(argument(2));
    option.set_secret_key(argument(3));
    option.set_long_polling_timeout(Duration::from_secs(5));
    option
}

fn word(view: &MessageView) -> String {
    format!("{},{},{},{},{},{} ", String::from_utf8_lossy(view.body()), view.message_id(), view.receipt_handle(), view.delivery_attempt(),
        view.message_group().unwrap_or(""), view.delivery_timestamp().unwrap_or(0) * 1000)
}

fn check(_id: String, view: MessageView) -> TransactionResolution {
    let body = String::from_utf8_lossy(view.body());
    let decision = get(&DECISIONS, &body).unwrap_or("unknown".to_string());
    say(format!("checked {body} {decision}"));
    match decision.as_str() {
        "commit" => TransactionResolution::COMMIT,
        "rollback" => TransactionResolution::ROLLBACK,
        _ => TransactionResolution::UNKNOWN,
    }
}

async fn obey(verb: String, a: Vec<String>) -> Result<String, Box<dyn Error + Send + Sync>> {
    let mut answer = String::new();
    match verb.as_str() {
        "producer" => {
            let mut option = ProducerOption::default();
            option.set_topics(a);
            let mut producer = Producer::new_transaction_producer(option, cluster(), Box::new(check))?;
            producer.start().await?;
            PRODUCER.set(producer).map_err(|_| "a second producer")?;
        }
        "send" => {
            let mut message = MessageBuilder::builder().set_topic(&a[0]).set_body(a[1].clone().into_bytes());
            if a[2] != "-" {
                message = message.set_message_group(&a[2]);
            }
            if a[3] != "0" {
                message = message.set_delivery_timestamp(a[3].parse::<i64>()? / 1000);
            }
            answer += PRODUCER.get().unwrap().send(message.build()?).await?.message_id();
        }
        "begin" => {
            let message = MessageBuilder::transaction_message_builder(a[0].clone(), a[1].clone().into_bytes()).build()?;
            let transaction = PRODUCER.get().unwrap().send_transaction_message(message).await?;
            answer += transaction.message_id();
            put(&TRANSACTIONS, &a[1], Box::new(|commits| if commits { transaction.commit() } else { transaction.rollback() }));
        }
        "decide" => put(&DECISIONS, &a[0], a[1].clone()),
        "commit" | "rollback" => {
            let end = TRANSACTIONS.lock().unwrap().remove(&a[0]).ok_or("it has ended")?;
            end(verb == "commit").await?;
        }
        "simple" => {
            let mut option = SimpleConsumerOption::default();
            option.set_consumer_group(&a[0]);
            option.set_topics(vec![&a[1]]);
            let mut consumer = SimpleConsumer::new(option, cluster())?;
            consumer.start().await?;
            put(&CONSUMERS, &a[0], Arc::new(consumer));
        }
        "receive" => {
            let (all, invisible) = (FilterExpression::new(FilterType::Tag, "*"), Duration::from_millis(a[3].parse()?));
            for view in get(&CONSUMERS, &a[0]).unwrap().receive_with(&a[1], &all, a[2].parse()?, invisible).await? {
                answer += &word(&view);
                put(&VIEWS, &view.receipt_handle(), Arc::new(view));
            }
        }
        "ack" => get(&CONSUMERS, &a[0]).unwrap().ack(&*get(&VIEWS, &a[1]).unwrap()).await?,
        _ => return Err("no such verb".into()),
    }
    Ok(answer)
}

#[tokio::main]
async fn main() {
    for line in std::io::stdin().lines() {
        let mut words: Vec<String> = line.unwrap().split(' ').map(String::from).collect();
        let (number, verb) = (words.remove(0), words.remove(0));
        tokio::spawn(async move {
            match tokio::spawn(obey(verb, words)).await {
                Ok(Ok(answer)) => say(format!("{number} ok {answer}")),
                Ok(Err(error)) => say(format!("{number} error {error}")),
                Err(panic) => say(format!("{number} error {panic}")),
            }
        });
    }
    std::process::exit(0);
}

# Rust 1.100 or later; the first build takes some minutes. The client needs two features of time, and logs to stderr.
cargo init --quiet --name demo && cargo add --quiet rocketmq@5.0.0 && cargo add --quiet tokio@1 --features full &&
    cargo add --quiet time@0.3 --features local-offset,formatting
cat >src/main.rs <<'END'
use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::MessageBuilder;
use rocketmq::{Producer, SimpleConsumer};

fn cluster() -> ClientOption {
    let mut option = ClientOption::default();
    option.set_access_url("@ENDPOINT@");
    option.set_enable_tls(true);
    option.set_access_key("@ACCESS_KEY@");
    option.set_secret_key("@SECRET_KEY@");
    option.set_long_polling_timeout(std::time::Duration::from_secs(10));
    option
}

#[tokio::main]
async fn main() {
    let mut option = ProducerOption::default();
    option.set_topics(vec!["@TOPIC@"]);
    let mut producer = Producer::new(option, cluster()).unwrap();
    producer.start().await.unwrap();
    let message = MessageBuilder::builder().set_topic("@TOPIC@").set_tag("hello")
        .set_body(b"hello from Rust".to_vec()).build().unwrap();
    let receipt = producer.send(message).await.unwrap();
    println!("sent {}", receipt.message_id());

    let mut option = SimpleConsumerOption::default();
    option.set_topics(vec!["@TOPIC@"]);
    option.set_consumer_group("@GROUP@");
    let mut consumer = SimpleConsumer::new(option, cluster()).unwrap();
    consumer.start().await.unwrap();
    let mut is_mine = false;
    while !is_mine {
        let all = FilterExpression::new(FilterType::Tag, "*");
        for message in consumer.receive("@TOPIC@", &all).await.unwrap() {
            println!("received {} {}", message.message_id(), String::from_utf8_lossy(message.body()));
            consumer.ack(&message).await.unwrap();
            is_mine = is_mine || message.message_id() == receipt.message_id();
        }
    }
    consumer.shutdown().await.unwrap();
    producer.shutdown().await.unwrap();
}
END
SSL_CERT_FILE='@CA@' cargo run --quiet 2>demo.log || tail -n 5 demo.log

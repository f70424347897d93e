// The official C++ client does what it is told and says what happened, in the words of
// cluster-tests/lib/application/agent.py. usage: agent ENDPOINTS ACCESS_KEY SECRET_KEY OUT
#include <algorithm>
#include <condition_variable>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <iterator>
#include <map>
#include <mutex>
#include <sstream>
#include <thread>

#include "rocketmq/CredentialsProvider.h"
#include "rocketmq/Logger.h"
#include "rocketmq/Producer.h"
#include "rocketmq/PushConsumer.h"
#include "rocketmq/SimpleConsumer.h"

using namespace ROCKETMQ_NAMESPACE;
using std::string;
using std::chrono::milliseconds;
using words = std::vector<string>;

template <typename T> class table
{
    std::mutex lock;
    std::condition_variable changed;
    std::map<string, T> values;

  public:
    void put(const string &key, T value)
    {
        std::lock_guard<std::mutex> held(lock);
        values[key] = value;
        changed.notify_all();
    }
    T get(const string &key) // waits until it is there
    {
        std::unique_lock<std::mutex> held(lock);
        changed.wait(held, [&] { return values.count(key) > 0; });
        return values[key];
    }
    T count(const string &key)
    {
        std::lock_guard<std::mutex> held(lock);
        return ++values[key];
    }
};

static char **arguments;
static std::ofstream out;
static Producer *producer; // clients live as long as the process
static table<SimpleConsumer *> consumers;
static table<MessageConstSharedPtr> views;
static table<Transaction *> transactions;
static table<string> decisions;
static table<int> calls;

static void say(string line)
{
    static std::mutex lock;
    std::lock_guard<std::mutex> held(lock);
    std::replace(line.begin(), line.end(), '\n', ' ');
    out << line << std::endl;
}

static Configuration configuration()
{
    return Configuration::newBuilder()
        .withEndpoints(arguments[1])
        .withCredentialsProvider(
            std::make_shared<StaticCredentialsProvider>(arguments[2], arguments[3]))
        .withSsl(false)
        .build();
}

static string word(const Message &view)
{
    const Extension &more = view.extension();
    auto due = std::chrono::duration_cast<milliseconds>(more.delivery_timepoint.time_since_epoch());

    return view.body() + "," + view.id() + "," + more.receipt_handle + "," +
           std::to_string(more.delivery_attempt) + "," + view.group() + "," +
           std::to_string(due.count());
}

// This client has no answer "unknown".
static TransactionState check(const Message &view)
{
    string decision = decisions.get(view.body());

    say("checked " + view.body() + " " + decision);
    return decision == "commit" ? TransactionState::COMMIT : TransactionState::ROLLBACK;
}

static ConsumeResult listen(const string &group, const Message &view)
{
    bool fails = calls.count(group + view.body()) <= view.body()[0] - '0';

    say("pushed " + group + " " + word(view) + (fails ? " failure" : " success"));
    return fails ? ConsumeResult::FAILURE : ConsumeResult::SUCCESS;
}

static string produce(const string &verb, words &a, std::error_code &error)
{
    if (verb == "recall")
        return producer->recall(a[0], a[1], error).message_id;
    MessageBuilder message = Message::newBuilder();
    message.withTopic(a[0]).withBody(a[1]);
    if (verb == "begin") {
        transactions.put(a[1], producer->beginTransaction().release());
        return producer->send(message.build(), error, *transactions.get(a[1])).message_id;
    }
    if (a[2] != "-")
        message.withGroup(a[2]);
    if (a[3] != "0")
        message.availableAfter(
            std::chrono::system_clock::time_point(milliseconds(std::stol(a[3]))));
    SendReceipt receipt = producer->send(message.build(), error);
    return receipt.message_id + " " + receipt.recall_handle;
}

static string obey(const string &verb, words a, std::error_code &error)
{
    string answer;

    if (verb == "producer") {
        producer = new Producer(Producer::newBuilder()
                                    .withConfiguration(configuration())
                                    .withTopics(a)
                                    .withTransactionChecker(check)
                                    .build());
    } else if (verb == "send" || verb == "begin" || verb == "recall") {
        answer = produce(verb, a, error);
    } else if (verb == "decide") {
        decisions.put(a[0], a[1]);
    } else if (verb == "commit" || verb == "rollback") {
        Transaction *transaction = transactions.get(a[0]);
        if (!(verb == "commit" ? transaction->commit() : transaction->rollback()))
            throw std::runtime_error("false");
    } else if (verb == "push") {
        new PushConsumer(PushConsumer::newBuilder()
                             .withConfiguration(configuration())
                             .withGroup(a[0])
                             .subscribe(a[1], string("*"))
                             .withListener([a](const Message &view) { return listen(a[0], view); })
                             .build());
    } else if (verb == "simple") {
        consumers.put(a[0], new SimpleConsumer(SimpleConsumer::newBuilder()
                                                   .withConfiguration(configuration())
                                                   .withGroup(a[0])
                                                   .subscribe(a[1], string("*"))
                                                   .withAwaitDuration(milliseconds(5000))
                                                   .build()));
    } else if (verb == "receive") {
        std::vector<MessageConstSharedPtr> got;
        consumers.get(a[0])->receive(std::stoul(a[2]), milliseconds(std::stol(a[3])), error, got);
        for (auto &view : got) {
            views.put(view->extension().receipt_handle, view);
            answer += word(*view) + " ";
        }
    } else if (verb == "ack") {
        consumers.get(a[0])->ack(*views.get(a[1]), error);
    } else if (verb == "hide") {
        MessageConstSharedPtr view = views.get(a[1]);
        consumers.get(a[0])->changeInvisibleDuration(
            *view, a[1], milliseconds(std::stol(a[2])), error);
    } else {
        throw std::runtime_error("no such verb");
    }
    return answer;
}

static void serve(const string &line)
{
    std::istringstream in(line);
    words all(std::istream_iterator<string>(in), {});
    std::error_code error;

    try {
        string answer = obey(all[1], words(all.begin() + 2, all.end()), error);
        say(all[0] + (error ? " error " + error.message() : " ok " + answer));
    } catch (const std::exception &thrown) {
        say(all[0] + " error " + thrown.what());
    }
}

int main(int, char **argv)
{
    arguments = argv;
    out.open(argv[4]);
    getLogger().init();
    for (string line; std::getline(std::cin, line);)
        std::thread(serve, line).detach();
    std::_Exit(0);
}

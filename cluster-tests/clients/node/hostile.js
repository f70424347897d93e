'use strict';
// Bad input on the public port: a clear error, nothing lost, nothing crashed. Raw sockets for what no
// client would send, the client's own protobuf for what a wrong program would.
// usage: node hostile.js CLIENT.JSON COMPUTE_PID
const crypto = require('crypto');
const fs = require('fs');
const net = require('net');
const path = require('path');
const tls = require('tls');
const zlib = require('zlib');
const grpc = require('@grpc/grpc-js');
const service = require('rocketmq-client-nodejs/proto/apache/rocketmq/v2/service_pb');
const definition = require('rocketmq-client-nodejs/proto/apache/rocketmq/v2/definition_pb');
const { Duration } = require('google-protobuf/google/protobuf/duration_pb');

const config = JSON.parse(fs.readFileSync(process.argv[2], 'utf8'));
const pid = process.argv[3];
const [host, port] = [config.endpoint.split(':')[0], Number(config.endpoint.split(':')[1])];
const ca = fs.readFileSync(path.resolve(path.dirname(process.argv[2]), config.ca));
const TOPIC = 'e2e-node-hostile', GROUP = 'e2e-node-hostile';
let passed = 0, failed = 0;
const check = (name, good, detail) => {
  if (good) passed++; else failed++;
  console.log(`${good ? 'ok' : 'not ok'} - hostile: ${name}${good ? '' : ': ' + JSON.stringify(detail)}`);
};
const sleep = ms => new Promise(done => setTimeout(done, ms));
const rss = () => Number(/VmRSS:\s+(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, 'utf8'))[1]);

// Sends `pieces` and collects what comes until the peer closes or `ms` are over.
function raw(pieces, ms, socket = net.connect(port, host)) {
  return new Promise(done => {
    const started = Date.now();
    let got = Buffer.alloc(0), closed = false;
    const finish = () => { socket.destroy(); done({ got, closed, took: Date.now() - started }); };
    const timer = setTimeout(finish, ms);
    socket.on('data', data => { got = Buffer.concat([got, data]); });
    socket.on('error', () => {});
    socket.on('close', () => { closed = true; clearTimeout(timer); finish(); });
    socket.on(socket.encrypted ? 'secureConnect' : 'connect', () => pieces.forEach(piece => socket.write(piece)));
  });
}
const frame = (type, flags, stream, payload) => {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type; head[4] = flags; head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
};
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const SETTINGS = frame(4, 0, 0, Buffer.alloc(0));
const hasFrame = (bytes, type) => {
  for (let at = 0; at + 9 <= bytes.length; at += 9 + bytes.readUIntBE(at, 3)) if (bytes[at + 3] === type) return true;
  return false;
};
const GOAWAY = 7, HPACK_LITERAL = (name, value) => Buffer.concat([Buffer.from([0, name.length]), Buffer.from(name), Buffer.from([value.length]), Buffer.from(value)]);

async function wire() {
  let r = await raw([crypto.randomBytes(4096)], 8000);
  check('random bytes: closed', r.closed, r);
  r = await raw(['GET / HTTP/1.1\r\nHost: x\r\n\r\n'], 8000);
  check('plain HTTP/1.1: a readable refusal', r.closed && /^HTTP\/1\.1 4\d\d/.test(r.got.toString()) && /gRPC/i.test(r.got.toString()), r.got.toString());
  const noAlpn = tls.connect({ port, host, ca, servername: '' });
  r = await raw([PREFACE, SETTINGS], 1500, noAlpn);
  check('TLS without ALPN: HTTP/2 is found inside', hasFrame(r.got, 4), r.got.toString('hex').slice(0, 80));
  r = await raw([Buffer.from('16030100ff01', 'hex')], 12000);
  check('half a TLS record, then silence: closed', r.closed && r.took < 9000, r);
  r = await raw([Buffer.from('160301ffff'.padEnd(400, '41'), 'hex'), crypto.randomBytes(70000)], 8000);
  check('garbage behind a TLS head: closed', r.closed, r.took);
  r = await raw([PREFACE, SETTINGS, frame(0, 1, 1, Buffer.from('x'))], 8000);
  check('DATA before HEADERS: refused', r.closed || hasFrame(r.got, GOAWAY) || hasFrame(r.got, 3), r);
  r = await raw([PREFACE, SETTINGS, frame(1, 4, 2, HPACK_LITERAL(':method', 'POST'))], 8000);
  check('HEADERS on a server stream: GOAWAY', hasFrame(r.got, GOAWAY), r);
  r = await raw([PREFACE, SETTINGS, frame(9, 4, 1, Buffer.alloc(10))], 8000);
  check('CONTINUATION out of nowhere: GOAWAY', hasFrame(r.got, GOAWAY), r);
  r = await raw([PREFACE, SETTINGS, frame(1, 0, 1, HPACK_LITERAL(':method', 'POST'))], 12000);
  check('a header block without end: closed', r.closed && r.took < 9000, { took: r.took, got: r.got.toString('hex') });
  const flood = Array.from({ length: 2000 }, () => frame(9, 0, 1, HPACK_LITERAL('x-flood', 'y'.repeat(100))));
  r = await raw([PREFACE, SETTINGS, frame(1, 0, 1, HPACK_LITERAL(':method', 'POST')), ...flood], 8000);
  check('CONTINUATION flood: cut off', r.closed, r.took);
  const resets = Array.from({ length: 3000 }, (_, i) => Buffer.concat([
    frame(1, 4, 2 * i + 1, Buffer.concat([HPACK_LITERAL(':method', 'POST'), HPACK_LITERAL(':scheme', 'http'), HPACK_LITERAL(':path', '/x'), HPACK_LITERAL(':authority', 'x')])),
    frame(3, 0, 2 * i + 1, Buffer.from([0, 0, 0, 8]))]));
  r = await raw([PREFACE, SETTINGS, ...resets], 8000);
  check('rapid reset: cut off', r.closed, r.took);
  r = await raw([PREFACE, SETTINGS, ...Array.from({ length: 20000 }, () => frame(6, 0, 0, Buffer.alloc(8)))], 8000);
  check('PING flood: cut off', r.closed, r.took);
  const header = Buffer.from(JSON.stringify({ code: 105, language: 'JAVA', version: 1, opaque: 77, flag: 0, extFields: { topic: 't' } }));
  const classic = Buffer.alloc(8);
  classic.writeUInt32BE(4 + header.length, 0); classic.writeUInt32BE(header.length, 4);
  r = await raw([classic, header], 8000);
  let answer = {};
  try { answer = JSON.parse(r.got.subarray(8, 8 + (r.got.readUInt32BE(4) & 0xffffff))); } catch (error) { answer = { error: String(error) }; }
  check('a classic remoting client gets an answer it can read', answer.opaque === 77 && (answer.flag & 1) === 1 && answer.code !== 0 && !!answer.remark, answer);
}

// ---- gRPC --------------------------------------------------------------------------------------
const client = new grpc.Client(config.endpoint, grpc.credentials.createSsl(ca), { 'grpc.max_receive_message_length': -1 });
function metadata(more = {}, secret = config.secretKey) {
  const m = new grpc.Metadata(), date = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
  const signature = crypto.createHmac('sha1', secret).update(date).digest('hex').toUpperCase();
  const all = { 'x-mq-language': 'HTTP', 'x-mq-client-version': '1.0.8', 'x-mq-protocol': 'v2', 'x-mq-client-id': 'hostile@1', 'x-mq-date-time': date,
    authorization: `MQv2-HMAC-SHA1 Credential=${config.accessKey}, SignedHeaders=x-mq-date-time, Signature=${signature}`, ...more };
  for (const [key, value] of Object.entries(all)) if (value !== null) m.set(key, value);
  return m;
}
const callRaw = (method, bytes, m = metadata(), ms = 10000) => new Promise(done => client.makeUnaryRequest(`/apache.rocketmq.v2.MessagingService/${method}`,
  x => x, x => x, bytes, m, { deadline: Date.now() + ms }, (error, response) => done({ grpc: error ? error.code : 0, text: error ? error.details : '', response })));
async function call(method, request, m) {
  const r = await callRaw(method, Buffer.from(request.serializeBinary()), m);
  if (r.grpc) return { code: -r.grpc, text: r.text };
  const response = service[`${method}Response`].deserializeBinary(r.response);
  return { code: response.getStatus().getCode(), text: response.getStatus().getMessage(), response };
}
async function receive(group, more = {}) {
  const request = new service.ReceiveMessageRequest();
  request.setGroup(resource(group));
  request.setMessageQueue(new definition.MessageQueue().setTopic(resource(more.topic || TOPIC)));
  if (more.filter) request.setFilterExpression(more.filter);
  request.setBatchSize(more.batch === undefined ? 32 : more.batch);
  request.setInvisibleDuration(new Duration().setSeconds(more.invisible === undefined ? 30 : more.invisible));
  request.setLongPollingTimeout(new Duration().setSeconds(1));
  return new Promise(done => {
    const messages = [];
    let status = null;
    const stream = client.makeServerStreamRequest('/apache.rocketmq.v2.MessagingService/ReceiveMessage', x => Buffer.from(x.serializeBinary()),
      x => service.ReceiveMessageResponse.deserializeBinary(x), request, metadata(), { deadline: Date.now() + 8000 });
    stream.on('data', item => { if (item.hasStatus()) status = item.getStatus(); if (item.hasMessage()) messages.push(item.getMessage()); });
    stream.on('error', error => done({ code: -error.code, text: error.details, messages }));
    stream.on('end', () => done({ code: status && status.getCode(), text: status && status.getMessage(), messages }));
  });
}
const resource = name => new definition.Resource().setName(name);
let sequence = 0;
function message(change = () => {}, topic = TOPIC) {
  const m = new definition.Message().setTopic(resource(topic)).setBody(Buffer.from('hello'));
  const system = new definition.SystemProperties().setMessageId(`01AABBCCDDEEFF${String(sequence++).padStart(20, '0')}`).setMessageType(1).setBodyEncoding(1).setBornHost('x');
  m.setSystemProperties(system);
  change(m, system);
  return m;
}
const send = (messages, m) => call('SendMessage', new service.SendMessageRequest().setMessagesList(messages), m);

async function requests() {
  const cases = [ // name, message, code
    ['a body of 4 MiB + 1', m => m.setBody(Buffer.alloc((4 << 20) + 1)), 41301],
    ['an empty body', m => m.setBody(Buffer.alloc(0)), 41302],
    ['a topic with a blank', m => m.setTopic(resource('a b')), 40002],
    ['an empty topic', m => m.setTopic(resource('')), 40002],
    ['a system topic', m => m.setTopic(resource('TBW102')), 40002],
    ['a topic nobody made', m => m.setTopic(resource('never-made')), 40402],
    ['a tag with |', (m, s) => s.setTag('a|b'), 40004],
    ['a blank tag', (m, s) => s.setTag('  '), 40004],
    ['a key with a control character', (m, s) => s.setKeysList(['a\u0001b']), 40005],
    ['a blank key', (m, s) => s.setKeysList([' ']), 40005],
    ['a reserved property', m => m.getUserPropertiesMap().set('TAGS', 'x'), 40007],
    ['a property with a control character', m => m.getUserPropertiesMap().set('a', 'b\u0002'), 40007],
    ['129 properties', m => { for (let i = 0; i < 129; i++) m.getUserPropertiesMap().set(`k${i}`, 'v'); }, 43101],
    ['17 KB of properties', m => m.getUserPropertiesMap().set('k', 'v'.repeat(17000)), 43101],
    ['no message id', (m, s) => s.setMessageId(''), 40009],
    ['a message group that is too long', (m, s) => s.setMessageGroup('g'.repeat(64)).setMessageType(2), 40006],
    ['a FIFO message to a NORMAL topic', (m, s) => s.setMessageGroup('g').setMessageType(2), 40014],
  ];
  for (const [name, change, code] of cases) {
    const r = await send([message(change)]);
    check(`${name}: ${code}`, r.code === code && !!r.text, { code: r.code, text: r.text });
  }
  let r = await send([message(m => m.setTopic(resource('never-made')))]);
  check('the refusal says how to create a topic', /tidectl topic create/.test(r.text), r.text);
  r = await send(Array.from({ length: 33 }, () => message()));
  check("33 messages in a batch: refused", r.code >= 40000 && r.code < 50000 && !!r.text, { code: r.code, text: r.text });
  r = await send([]);
  check('no message: 40016', r.code === 40016, r);
  r = await send([message(), message(() => {}, 'e2e-node-all')]);
  check('two topics in a batch: 40016', r.code === 40016, r);
  r = await send([message()], metadata({}, 'wrong'));
  check('a wrong signature: 40100', r.code === 40100 && !!r.text, r);
  r = await send([message()], metadata({ authorization: null }));
  check('no signature: 40100', r.code === 40100, r);
  r = await send([message()], metadata({ authorization: 'MQv2-HMAC-SHA1 nonsense' }));
  check('nonsense for a signature: 40100', r.code === 40100, r);
  r = await send([message()], metadata({ authorization: 'MQv2-HMAC-SHA1 Credential=nobody, SignedHeaders=x-mq-date-time, Signature=' + '0'.repeat(40) }));
  check('an unknown access key: 40100', r.code === 40100, r);
  r = await send([message()], metadata({ 'x-mq-client-id': null }));
  check('no client id: 40017', r.code === 40017, r);
  r = await receive('bad group!');
  check('an illegal group: 40003', r.code === 40003, r);
  r = await receive(GROUP, { topic: 'never-made' });
  check('receiving from a topic nobody made: 40402', r.code === 40402, r);
  r = await receive(GROUP, { invisible: 1 });
  check('an invisible time of 1 s: 40011', r.code === 40011, r);
  r = await receive(
      GROUP, { filter : new definition.FilterExpression().setType(2).setExpression('a + 1 > 1') });
  check('arithmetic in an SQL filter: 40010 with a sentence',
      r.code === 40010 && /arithmetic/.test(r.text), r);
}

async function receipts() {
  await send([message()]);
  const ack = handle => call('AckMessage', new service.AckMessageRequest().setGroup(resource(GROUP)).setTopic(resource(TOPIC))
    .setEntriesList([new service.AckMessageEntry().setMessageId('x').setReceiptHandle(handle)]));
  const code = r => r.response && r.response.getEntriesList().length ? r.response.getEntriesList()[0].getStatus().getCode() : r.code;
  let got = [];
  for (let n = 0; n < 10 && !got.length; n++) got = (await receive(GROUP, { invisible: 10 })).messages;
  check('a message comes', got.length > 0, got.length);
  if (!got.length) return;
  const handle = got[0].getSystemProperties().getReceiptHandle();
  for (const [name, forged] of [['an invented receipt', 'AAAA'.repeat(30)], ['an empty receipt', ''], ['a receipt that is no text', '\u00e4\u00f6'],
    ['a receipt with one bit turned', handle.slice(0, 60) + (handle[60] === 'A' ? 'B' : 'A') + handle.slice(61)]]) {
    const r = await ack(forged);
    check(`${name}: 40013`, code(r) === 40013, { code: code(r), text: r.text });
  }
  await sleep(10500);
  const id = got[0].getSystemProperties().getMessageId();
  let again; // a receive may bring what came back of another queue only
  for (let n = 0; n < 10 && !again; n++) again = (await receive(GROUP, { invisible: 30 })).messages.find(m => m.getSystemProperties().getMessageId() === id);
  check('it came back with attempt 2', again && again.getSystemProperties().getDeliveryAttempt() === 2, !!again);
  check('its first receipt has expired: 40013', code(await ack(handle)) === 40013);
  const good = again && again.getSystemProperties().getReceiptHandle();
  check('its second receipt acknowledges', good && code(await ack(good)) === 20000);
  check('acknowledging twice is fine', good && code(await ack(good)) === 20000);
}

async function grpcLayer() {
  let r = await callRaw('NoSuchMethod', Buffer.alloc(0));
  check('an unknown RPC: UNIMPLEMENTED', r.grpc === 12, r);
  r = await callRaw('RecallMessage', Buffer.alloc(0));
  check('a recall of nothing is answered', r.grpc === 0, r);
  r = await callRaw('SendMessage', crypto.randomBytes(500));
  check('invalid protobuf: a gRPC error', r.grpc === 3 || r.grpc === 13, r);
  r = await callRaw('SendMessage', Buffer.alloc(18 << 20), metadata(), 20000);
  check('a request of 18 MiB: RESOURCE_EXHAUSTED', r.grpc === 8, { grpc: r.grpc, text: r.text });
  const http2 = require('http2').connect(`https://${config.endpoint}`, { ca });
  const post = (chunks, headers = {}) => new Promise(done => {
    const stream = http2.request({ ':method': 'POST', ':path': '/apache.rocketmq.v2.MessagingService/SendMessage', 'content-type': 'application/grpc', te: 'trailers', ...headers });
    let seen = {};
    const timer = setTimeout(() => { stream.close(8); done({ ...seen, timedOut: true }); }, 10000);
    stream.on('response', h => { seen = { ...seen, ...h }; });
    stream.on('trailers', h => { seen = { ...seen, ...h }; });
    stream.on('error', error => { seen.error = String(error); });
    stream.on('close', () => { clearTimeout(timer); done(seen); });
    stream.resume();
    chunks.forEach(chunk => stream.write(chunk));
    stream.end();
  });
  const prefix = (length, compressed = 0) => { const b = Buffer.alloc(5); b[0] = compressed; b.writeUInt32BE(length, 1); return b; };
  let t = await post([prefix(1000), Buffer.alloc(10)]);
  check('a length that promises more: an error', Number(t['grpc-status']) > 0, t);
  t = await post([prefix(0xffffffff), Buffer.alloc(10)]);
  check('a length of 4 GiB: RESOURCE_EXHAUSTED', t['grpc-status'] === '8', t);
  t = await post([prefix(5), Buffer.alloc(50)]);
  check('bytes behind the message: an error', Number(t['grpc-status']) > 0, t);
  const bomb = zlib.gzipSync(Buffer.alloc(200 << 20));
  t = await post([prefix(bomb.length, 1), bomb], { 'grpc-encoding': 'gzip' });
  check('a gzip bomb: refused', Number(t['grpc-status']) > 0, t);
  t = await post([prefix(4, 1), Buffer.from('abcd')], { 'grpc-encoding': 'gzip' });
  check('broken gzip: an error', Number(t['grpc-status']) > 0, t);
  t = await post([prefix(0)], { 'content-type': 'text/html' });
  check('another content type: refused', Number(t[':status']) >= 400 || Number(t['grpc-status']) > 0, t);
  http2.destroy();
}

async function main() {
  const before = rss();
  let r = await send([message()]);
  check('a good message is sent before', r.code === 20000, r);
  await wire();
  await grpcLayer();
  await requests();
  await receipts();
  r = await send([message()]);
  check('a good message is sent after', r.code === 20000, r);
  check('the process lives and stays within 64 MiB more', rss() - before < 64 * 1024, { before, after: rss() });
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed ? 1 : 0);
}
main().catch(error => { console.log(error.stack); console.log(`${passed} passed, ${failed + 1} failed`); process.exit(1); });

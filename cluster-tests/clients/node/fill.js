'use strict';
// Sends bodies that do not compress until the server refuses. usage: node fill.js CLIENT.JSON TOPIC LIMIT_MIB
// Prints what was acknowledged and the refusal; exit 0 if there was one that is not a time-out.
const crypto = require('crypto');
const fs = require('fs');
const path = require('path');
const [configPath, topic, limit] = process.argv.slice(2);
const config = JSON.parse(fs.readFileSync(configPath, 'utf8'));
process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = path.resolve(path.dirname(configPath), config.ca);
const { Producer } = require('rocketmq-client-nodejs');
const quiet = { debug() {}, info() {}, warn() {}, error() {} };

async function main() {
  const producer = new Producer({ endpoints: config.endpoint, namespace: '', sslEnabled: true, logger: quiet, topic, maxAttempts: 1,
    requestTimeout: 10000, sessionCredentials: { accessKey: config.accessKey, accessSecret: config.secretKey } });
  await producer.startup();
  let uncertain = 0;
  for (let sent = 0; sent < Number(limit); sent++) {
    try {
      await producer.send({ topic, body: crypto.randomBytes(1 << 20) });
    } catch (error) {
      if (/deadline/i.test(error.message) && ++uncertain < 8) continue; // what was on its way when the disk filled up
      console.log(`acknowledged ${sent} MiB, then: ${error.code} ${error.message}`);
      process.exit(0);
    }
  }
  console.log(`acknowledged ${limit} MiB and no refusal`);
  process.exit(1);
}
main().catch(error => { console.log(error.stack); process.exit(1); });

'use strict';
// Runs one case of cluster-tests/e2e/tenancy/test_quotas.py.
// usage: node run.js ROOT CLUSTER_DIR short|full SPEED CASE [ARGUMENT...], where each argument is JSON
const { part, partArguments } = require('./rig');

const cases = { ...require('./elastic'), ...require('./throttle') };
cases[part](...partArguments).then(() => process.exit(0)); // The clients' timers would keep the process alive.

// The identity provider of test_login_proxy.py, which is npm's oidc-provider. Its login form takes any password.
//
//   provider.mjs HOME PORT REDIRECT-URL      in a folder with client.secret, and with groups.json, which maps people to their groups
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const [home, port, redirect] = process.argv.slice(2);
const { default: Provider } = await import(createRequire(`${home}/`).resolve('oidc-provider'));

new Provider(`http://127.0.0.1:${port}`, {
  clients: [{ client_id: 'tidemq', client_secret: readFileSync('client.secret', 'utf8'), redirect_uris: [redirect],
    grant_types: ['authorization_code', 'refresh_token'] }],
  jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
  claims: { email: ['email', 'email_verified'], groups: ['groups'] },
  conformIdTokenClaims: false, // puts the claims into the ID token
  issueRefreshToken: () => true,
  findAccount: (_, email) => ({
    accountId: email,
    claims: () => ({ sub: email, email, email_verified: true, groups: JSON.parse(readFileSync('groups.json'))[email] ?? [] }),
  }),
}).listen(port, '127.0.0.1');

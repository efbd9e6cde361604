// A real OpenID Connect provider on loopback. Its form takes any password.

import { once } from 'node:events';

import Provider from 'oidc-provider';

export const clientSecret = 'with + and % and :';

/** Starts a provider that ends with test t. `people` has the groups of each, and `pages` the redirect URIs. */
export async function startProvider(t, issuer, pages, people) {
  const provider = new Provider(issuer, {
    clients: [{
      client_id: 'novaplan', client_secret: clientSecret, redirect_uris: pages,
      grant_types: ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'],
    }],
    claims: { email: ['email'], groups: ['groups'] },
    findAccount: (_, sub) => ({
      accountId: sub, claims: () => ({ sub, email: `${sub}@example.org`, groups: people[sub] }),
    }),
    features: { deviceFlow: { enabled: true } },
    pkce: { required: () => true },
    cookies: { keys: ['test'] },
  });
  provider.use(async (ctx, next) => {
    if (ctx.path === '/favicon.ico') return void (ctx.status = 204);
    await next();
    if (ctx.body?.device_code) ctx.body.interval = 1;
    if (typeof ctx.body === 'string') ctx.body = ctx.body.replace(/@import url\(.*?\);/g, ''); // a font from the web
  });
  const listener = provider.listen(new URL(issuer).port, '127.0.0.1');
  await once(listener, 'listening');
  const stop = () => listener.close().closeAllConnections();
  t.after(stop);
  return { stop };
}

// The login form. The URL does not change, so a shared link opens after the login.

import { logIn, session } from '../core/api.js';
import { h } from '../core/dom.js';
import { redraw, retain } from '../core/view.js';
import { closeDialog, submission } from '../ui/dialog.js';
import { selectField, textField } from '../ui/fields.js';
import { button } from '../ui/layout.js';
import { notice } from '../ui/status.js';
import { beginSingleSignOn, completeSingleSignOn } from './single-sign-on.js';

function prepareLoginPage(form) {
  document.title = 'Log in · Martlet';
  closeDialog();
  form.querySelector('input, button')?.focus();
}

const LABELS = { DELEGATION_TOKEN: 'Delegation token', CERTIFICATE: 'Client certificate' };
const secretField = (label) =>
  textField(label, 'password', {
    type: 'password',
    required: true,
    autocomplete: 'current-password',
  });

/** Returns the login fields of a mechanism. Without a mechanism, the form shows only the session's notice. */
function credentialFields(mechanism) {
  switch (mechanism) {
    case undefined:
      return [];
    case 'OAUTHBEARER':
      return [secretField('Access token')];
    case 'DELEGATION_TOKEN':
      return [
        h(
          'p.muted',
          'Create a delegation token with your Kerberos ticket or your other credentials, and enter it here.',
        ),
        textField('Token ID', 'username', { required: true }),
        secretField('HMAC'),
      ];
    case 'CERTIFICATE':
      return [
        textField('Certificate and private key', 'files', {
          type: 'file',
          multiple: true,
          required: true,
          hint:
            'Select one or two PEM files. The node keeps the key in memory until your session ends. ' +
            'A PKCS12 or JKS key store must be converted to PEM first.',
        }),
      ];
    default:
      return [
        textField('User name', 'username', { required: true, autocomplete: 'username' }),
        secretField('Password'),
      ];
  }
}

/** Returns the private key and the certificates in the selected PEM files. */
async function readCertificate() {
  const texts = await Promise.all([...document.querySelector('input[name=files]').files].map((file) => file.text()));
  const blocks = texts.join('\n').match(/-----BEGIN ([A-Z ]+)-----[\s\S]*?-----END \1-----/g) ?? [];
  const certificate = blocks.filter((block) => block.startsWith('-----BEGIN CERTIFICATE')).join('\n');
  const key = blocks.find((block) => block.endsWith('PRIVATE KEY-----'));
  if (!key || !certificate) throw new Error('The selected files must contain a PEM certificate and its private key.');
  return { key, certificate };
}

const submitLogin = async ({ files, ...values }) => logIn(files ? { ...values, ...(await readCertificate()) } : values);

function credentialsView(form) {
  const mechanism = form.mechanism ?? session.mechanisms[0];
  return [
    ...credentialFields(mechanism),
    session.mechanisms.length > 1 &&
      selectField(
        'SASL mechanism',
        'mechanism',
        session.mechanisms.map((name) => [name, LABELS[name] ?? name]),
        {
          hint: 'Select the mechanism that your Kafka clients use.',
          onchange: (event) => {
            form.mechanism = event.target.value;
          },
        },
      ),
  ];
}

/** Returns the state of the form. If the provider has just responded, the form submits that response at once. */
function createForm(providerResponse) {
  const form = submission((values) => (form.usesProvider ? beginSingleSignOn() : submitLogin(values)));
  form.usesProvider = session.oidc;
  if (providerResponse) form.run(() => completeSingleSignOn(providerResponse));
  return form;
}

function otherMethodButton(form) {
  const toggle = () => {
    Object.assign(form, { usesProvider: !form.usesProvider, error: null });
    redraw();
  };
  return button(form.usesProvider ? 'Use Kafka credentials' : 'Use single sign-on', toggle, { kind: 'quiet' });
}

export function loginPage(providerResponse) {
  const form = retain('login form', () => createForm(providerResponse));
  const { usesProvider } = form;
  return h(
    'main.centered',
    h(
      'form.card.login',
      { key: String(usesProvider), onsubmit: form.onsubmit, mounted: prepareLoginPage },
      h('img', { src: 'assets/logo.svg', alt: '' }),
      h(
        'div',
        h('h1', 'Log in to Martlet'),
        h(
          'p.muted',
          `Use your ${usesProvider ? 'organization’s account' : 'Kafka credentials'}. Your ACLs apply to every action.`,
        ),
      ),
      session.notice && notice('info', session.notice),
      session.hasExpired && !form.error && notice('info', 'Your session has ended. Log in again to continue.'),
      ...(usesProvider ? [] : credentialsView(form)),
      form.error && notice('bad', form.error.message),
      session.mechanisms.length > 0 &&
        h(
          'button.button.primary',
          { 'aria-busy': form.isBusy },
          form.isBusy && h('span.spinner'),
          usesProvider ? 'Log in with single sign-on' : 'Log in',
        ),
      session.oidc && otherMethodButton(form),
    ),
  );
}

// A SPICE display, in spice-html5. The library's own keyboard handling knows only the US layout, and isn't used.
import {element} from './controls.js';
import {DisplayView} from './display.js';
import {loadLibrary} from './server.js';

const [
  {SpiceMainConn}, {SpiceConn}, {SpiceMiniData, SpiceMsgcKeyDown}, {Constants}, {default: scancodes},
] = await Promise.all([
  'spice-html5/main.js', 'spice-html5/spiceconn.js', 'spice-html5/spicemsg.js', 'spice-html5/enums.js',
  'novnc/core/input/xtscancodes.js',
].map(loadLibrary));

// The channels that the main channel opens have no error handler, and would throw.
SpiceConn.prototype.onerror = function (/** @type {unknown} */ error) { this.parent?.onerror(error); };

/** @type {import('./display.js').Dial} */
function dial(screen, uri, {ready, closed}) {
  const surface = screen.appendChild(element('div', {id: 'console-spice', class: 'console-spice'}));
  surface.addEventListener('mouseover', (event) => event.stopPropagation(), true); // the library would take the focus
  // The delay lets the socket's own close event, which has the server's reason, come first.
  const onerror = (/** @type {Error} */ error) => setTimeout(closed, 100, {reason: error.message ?? ''});
  const main = new SpiceMainConn({uri, password: '', screen_id: surface.id, onerror});
  main.ws.addEventListener('close', closed);

  // The library has no event for its channels being ready.
  const poll = setInterval(() => {
    if (main.inputs?.state !== 'ready' || !surface.querySelector('canvas')) return;
    clearInterval(poll);
    ready();
  }, 50);
  const resizes = new ResizeObserver(() => fit(surface, screen));
  resizes.observe(surface);
  resizes.observe(screen);
  new MutationObserver(() => surface.querySelector('canvas')?.removeAttribute('tabindex'))
    .observe(surface, {childList: true});
  return {
    sendKey: (_, code, down) => sendScancode(main.inputs, scancodes[code], down),
    disconnect() {
      clearInterval(poll);
      resizes.disconnect();
      document.body.append(surface); // stop looks it up by id, and the panel may have left the document
      main.stop();
      surface.remove();
    },
  };
}

/**
 * Scales the picture with a transform, under which mouse events keep the guest's coordinates.
 * @param {HTMLElement} surface
 * @param {HTMLElement} screen
 */
function fit(surface, screen) {
  if (!surface.offsetWidth) return;
  surface.style.scale = String(
    Math.min(screen.clientWidth / surface.offsetWidth, screen.clientHeight / surface.offsetHeight));
}

/** @param {any} inputs the channel @param {number | undefined} scancode such as 0x1e or 0xe053 @param {boolean} down */
function sendScancode(inputs, scancode, down) {
  if (inputs?.state !== 'ready' || !scancode) return;
  const last = scancode & 0xff | (down ? 0 : 0x80), prefix = scancode >> 8;
  const key = Object.assign(new SpiceMsgcKeyDown(), {code: prefix ? prefix | last << 8 : last});
  const message = new SpiceMiniData();
  message.build_msg(down ? Constants.SPICE_MSGC_INPUTS_KEY_DOWN : Constants.SPICE_MSGC_INPUTS_KEY_UP, key);
  inputs.send_msg(message);
}

export default class SPICEView extends DisplayView {
  /** @param {HTMLElement} parent */
  constructor(parent) { super(parent, dial); }
}

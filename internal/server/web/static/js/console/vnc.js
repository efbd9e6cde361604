// A VNC display, in noVNC.
import {DisplayView} from './display.js';
import {loadLibrary} from './server.js';

const {default: RFB} = await loadLibrary('novnc/core/rfb.js');

/** @type {import('./display.js').Dial} */
function dial(screen, url, {ready, closed}) {
  const socket = new WebSocket(url);
  socket.addEventListener('close', closed); // before noVNC's listener, which removes the picture
  const rfb = new RFB(screen, socket, {shared: true});
  Object.assign(rfb, {scaleViewport: true, focusOnClick: false, showDotCursor: true, background: 'none'});
  let ended = false;
  rfb.addEventListener('connect', ready);
  rfb.addEventListener('disconnect', () => { ended = true; });
  rfb.addEventListener('credentialsrequired', () => closed({
    reason: 'The display asks for a password. Remove vnc_password from the host’s qemu.conf, ' +
      'or use novaplan console -vnc.',
  }));
  return {
    // Unlike rfb.sendKey, this also keeps the guest's Caps Lock and Num Lock in step with the user's.
    sendKey: (keysym, code, down, numLock, capsLock) =>
      rfb._handleKeyEvent(keysym, code, down, numLock ?? null, capsLock ?? null),
    disconnect: () => ended || rfb.disconnect(),
  };
}

export default class VNCView extends DisplayView {
  /** @param {HTMLElement} parent */
  constructor(parent) { super(parent, dial); }
}

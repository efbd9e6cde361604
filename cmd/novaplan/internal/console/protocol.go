package console

import "io"

// Protocol describes a display protocol as far as a proxy needs to know it.
type Protocol struct {
	name    string
	hello   string // the bytes that make a server answer; "" if it speaks first
	magic   string // the beginning of a server's answer
	scheme  string // the prefix that viewers expect before host and port
	sharing string // advice for a display that others have open
	// logIn leads a viewer through the protocol's handshake with a display, and fails unless the viewer has a password.
	logIn func(viewer, display io.ReadWriter, password string) error
}

// VNC returns the protocol that every guest serves.
func VNC() Protocol {
	return Protocol{
		name: "VNC", magic: "RFB ", logIn: logInVNC,
		sharing: "Connect as a shared viewer (vncviewer -Shared), or the display hangs up on them.",
	}
}

// SPICE returns the protocol of guests that ask for it. Its viewers make one connection for each channel.
func SPICE() Protocol {
	return Protocol{
		name: "SPICE", hello: spiceLink, magic: "REDQ", scheme: "spice://", logIn: logInSPICE,
		sharing: "SPICE serves one viewer at a time: yours disconnects any other SPICE viewer.",
	}
}

// spiceLink is a SpiceLinkMess. A server replaces its viewer only after the ticket that would follow, so sending this
// much disturbs no one.
const spiceLink = "REDQ" + "\x02\x00\x00\x00" + "\x02\x00\x00\x00" + "\x12\x00\x00\x00" + // version 2.2, 18 more bytes
	"\x00\x00\x00\x00" + "\x01\x00" + // a new session, main channel 0
	"\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x12\x00\x00\x00" // two empty lists of capabilities, and their offset

package console

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/subtle"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// The layout of SPICE's link messages. Offsets count from the end of the header.
const (
	spiceHeaderSize = 16
	spiceMaxLink    = 4096
	spiceKeyBits    = 1024

	spiceViewerCounts = 6   // where a viewer's message has the numbers of its capabilities, and then their offset
	spiceKey          = 4   // where a display's reply has its public key, after the error code
	spiceReplyCounts  = 166 // where that key ends
)

// The common capabilities of SPICE. The number of a way to log in is also that of its capability.
const (
	spiceSelectsLogin = 0
	spiceSASL         = 2
)

const spicePermissionDenied = 7

var errNoSPICE = errors.New("a viewer or the display doesn't speak SPICE")

// logInSPICE takes the place of a display's public key, so that it can read the viewer's ticket. That must begin with
// the password. The display gets the rest, which is its own password if it has one.
func logInSPICE(viewer, display io.ReadWriter, password string) error {
	v, d := &handshake{peer: viewer}, &handshake{peer: display}
	link, err := readSPICELink(v)
	if err != nil {
		return err
	}
	d.write(link)
	reply, err := readSPICELink(d)
	if err != nil {
		return err
	}
	body := reply[spiceHeaderSize:]
	if len(body) < spiceReplyCounts || binary.LittleEndian.Uint32(body) != 0 { // The display refuses the channel.
		v.write(reply)
		return io.EOF
	}
	displayKey, err := x509.ParsePKIXPublicKey(bytes.Clone(body[spiceKey:spiceReplyCounts]))
	if _, isRSA := displayKey.(*rsa.PublicKey); err != nil || !isRSA {
		return errNoSPICE
	}
	key, err := rsa.GenerateKey(rand.Reader, spiceKeyBits)
	if err != nil {
		return err
	}
	public, _ := x509.MarshalPKIXPublicKey(&key.PublicKey) // Every RSA key encodes.
	copy(body[spiceKey:], public)
	v.write(reply)
	if hasSPICECapability(link[spiceHeaderSize:], spiceViewerCounts, spiceSelectsLogin) {
		login := v.read(4)
		if v.err != nil {
			return v.err
		}
		d.write(login)
		if binary.LittleEndian.Uint32(login) == spiceSASL && hasSPICECapability(body, spiceReplyCounts, spiceSASL) {
			return d.err // The display asks for a login of its own.
		}
	}
	rest, err := checkSPICETicket(v, key, password)
	if err != nil {
		return err
	}
	ticket, err := rsa.EncryptOAEP(sha1.New(), rand.Reader, displayKey.(*rsa.PublicKey), rest, nil)
	if err != nil {
		return err
	}
	d.write(ticket)
	return d.err
}

// checkSPICETicket returns what follows the password in a viewer's ticket. It tells the viewer of a failure.
func checkSPICETicket(v *handshake, key *rsa.PrivateKey, password string) (rest []byte, err error) {
	sealed := v.read(key.Size())
	if v.err != nil {
		return nil, v.err
	}
	ticket, _ := rsa.DecryptOAEP(sha1.New(), nil, key, sealed, nil) // A broken ticket is an empty one.
	if n := len(password); len(ticket) >= n && subtle.ConstantTimeCompare(ticket[:n], []byte(password)) == 1 {
		return ticket[n:], nil
	}
	v.write(binary.LittleEndian.AppendUint32(nil, spicePermissionDenied))
	if string(ticket) == "\x00" { // Viewers try without a password before they ask for one.
		return nil, io.EOF
	}
	return nil, errWrongPassword
}

// readSPICELink returns a link message or its reply, with its header.
func readSPICELink(h *handshake) ([]byte, error) {
	header := h.read(spiceHeaderSize)
	size := binary.LittleEndian.Uint32(header[spiceHeaderSize-4:])
	if h.err == nil && (!bytes.HasPrefix(header, []byte("REDQ")) || size > spiceMaxLink) {
		return nil, errNoSPICE
	}
	body := h.read(int(min(size, spiceMaxLink)))
	return slices.Concat(header, body), h.err
}

// hasSPICECapability reports whether the body of a link message has one of the first common capabilities.
func hasSPICECapability(body []byte, counts int, capability uint) bool {
	if len(body) < counts+12 || binary.LittleEndian.Uint32(body[counts:]) == 0 {
		return false
	}
	at := binary.LittleEndian.Uint32(body[counts+8:])
	return at < uint32(len(body)) && body[at]&(1<<capability) != 0
}

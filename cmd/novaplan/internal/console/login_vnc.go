package console

import (
	"crypto/des"
	"crypto/rand"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"
)

// The security types of RFC 6143, and that of SASL.
const (
	vncNone     = 1
	vncPassword = 2
	vncSASL     = 20
)

// logInVNC asks a viewer for the password on behalf of a display that has none. A display with a login of its own, as
// an adopted guest may have, asks for that instead.
func logInVNC(viewer, display io.ReadWriter, password string) error {
	v, d := &handshake{peer: viewer}, &handshake{peer: display}
	v.write(d.read(len("RFB 003.008\n")))
	if d.err != nil {
		return d.err
	}
	minor := 3 // All other versions shake hands as this one does.
	switch string(v.read(len("RFB 003.008\n"))) {
	case "RFB 003.007\n":
		minor = 7
	case "RFB 003.008\n":
		minor = 8
	}
	if v.err != nil {
		return v.err
	}
	d.write(fmt.Appendf(nil, "RFB 003.%03d\n", minor))
	var types []byte
	if minor == 3 {
		types = d.read(4)[3:]
	} else {
		types = d.read(int(d.read(1)[0]))
	}
	switch {
	case d.err != nil:
		return d.err
	case len(types) != 1 || !slices.Contains([]byte{vncNone, vncPassword, vncSASL}, types[0]):
		return fmt.Errorf("the display offers the VNC security types %v, which console can't guard with a password: "+
			"set vnc_tls = 0 in the host's qemu.conf, and reboot the guest", types)
	case types[0] != vncNone:
		offerVNCType(v, minor, types[0])
		return v.err
	}
	if err := checkVNCPassword(v, minor, password); err != nil {
		return err
	}
	if minor > 3 {
		d.write([]byte{vncNone})
	}
	result := make([]byte, 4)
	if minor == 8 {
		result = d.read(4)
	}
	if d.err == nil {
		v.write(result)
	}
	return errors.Join(d.err, v.err)
}

// offerVNCType tells a viewer the only security type that it may use.
func offerVNCType(v *handshake, minor int, securityType byte) {
	if minor == 3 {
		v.write([]byte{0, 0, 0, securityType})
	} else {
		v.write([]byte{1, securityType})
	}
}

// checkVNCPassword carries out VNC's authentication. It tells the viewer the result only if that is a failure.
func checkVNCPassword(v *handshake, minor int, password string) error {
	offerVNCType(v, minor, vncPassword)
	if minor > 3 && v.read(1)[0] != vncPassword && v.err == nil {
		return errors.New("a viewer has declined to give the password")
	}
	challenge := make([]byte, 2*des.BlockSize)
	_, _ = rand.Read(challenge) // It never fails.
	v.write(challenge)
	answer := v.read(len(challenge))
	if v.err != nil || subtle.ConstantTimeCompare(answer, answerVNCChallenge(challenge, password)) == 1 {
		return v.err
	}
	v.write([]byte{0, 0, 0, 1})
	if reason := "wrong password"; minor == 8 {
		v.write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reason))), reason...))
	}
	return errWrongPassword
}

// answerVNCChallenge encrypts a challenge with the password, whose bytes VNC mirrors.
func answerVNCChallenge(challenge []byte, password string) []byte {
	key := make([]byte, passwordLength)
	for i := range copy(key, password) {
		key[i] = bits.Reverse8(key[i])
	}
	cipher, _ := des.NewCipher(key) // The key has the right length.
	answer := make([]byte, len(challenge))
	for at := 0; at < len(answer); at += des.BlockSize {
		cipher.Encrypt(answer[at:], challenge[at:])
	}
	return answer
}

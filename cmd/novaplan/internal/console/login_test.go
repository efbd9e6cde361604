package console

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"io"
	"slices"
	"strings"
	"testing"
)

const password = "password"

// peer is a viewer or a display. Whenever it has nothing left to say, answer gets what it has heard so far.
type peer struct {
	says, heard bytes.Buffer
	answer      func(heard []byte) []byte
}

func (p *peer) Write(b []byte) (int, error) { return p.heard.Write(b) }

func (p *peer) Read(b []byte) (int, error) {
	if p.says.Len() == 0 && p.answer != nil {
		p.says.Write(p.answer(p.heard.Bytes()))
	}
	return p.says.Read(b)
}

func saying(text string, answer func([]byte) []byte) *peer {
	return &peer{says: *bytes.NewBufferString(text), answer: answer}
}

func TestVNCAnswer(t *testing.T) {
	// openssl enc -des-ecb -K 0e86ceceeef64e26, which is the mirrored password.
	const want = "5645abeb5f1e6475e8feb11beb66ea19"
	if got := hex.EncodeToString(answerVNCChallenge([]byte("0123456789abcdef"), password)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestVNCLogin(t *testing.T) {
	const v3, v7, v8, ok = "RFB 003.003\n", "RFB 003.007\n", "RFB 003.008\n", "\x00\x00\x00\x00"
	for name, c := range map[string]struct {
		viewer, gives, display string
		admitted               bool
		displayHears, endsWith string
	}{
		"3.8":              {v8 + "\x02", password, "\x01\x01" + ok, true, v8 + "\x01", ok},
		"3.7":              {v7 + "\x02", password, "\x01\x01", true, v7 + "\x01", ok},
		"3.3":              {v3, password, "\x00\x00\x00\x01", true, v3, ok},
		"wrong password":   {v8 + "\x02", "passwore", "\x01\x01" + ok, false, v8, "wrong password"},
		"wrong, 3.3":       {v3, "", "\x00\x00\x00\x01", false, v3, "\x00\x00\x00\x01"},
		"insists on none":  {v8 + "\x01\x01", password, "\x01\x01" + ok, false, v8, "\x01\x02"},
		"its own password": {v8, "", "\x01\x02", true, v8, "\x01\x02"},
		"password or none": {v8 + "\x01", "", "\x02\x02\x01", false, v8, v8},
		"anonymous TLS":    {v8, "", "\x01\x13", false, v8, v8},
	} {
		viewer := saying(c.viewer, func(heard []byte) []byte {
			return answerVNCChallenge(heard[len(heard)-16:], c.gives)
		})
		display := saying(v8+c.display, nil)
		err := logInVNC(viewer, display, password)
		if (err == nil) != c.admitted || display.heard.String() != c.displayHears ||
			!strings.HasSuffix(viewer.heard.String(), c.endsWith) {
			t.Errorf("%s: %v; the display heard %q, and the viewer %q", name, err, &display.heard, &viewer.heard)
		}
	}
}

func spiceMessage(parts ...[]byte) string {
	body := slices.Concat(parts...)
	return spiceLink[:12] + string(words(len(body))) + string(body)
}

func words(values ...int) (b []byte) {
	for _, v := range values {
		b = binary.LittleEndian.AppendUint32(b, uint32(v))
	}
	return b
}

func TestSPICELogin(t *testing.T) {
	key, _ := rsa.GenerateKey(rand.Reader, spiceKeyBits)
	public, _ := x509.MarshalPKIXPublicKey(&key.PublicKey)
	selecting := spiceMessage(make([]byte, spiceViewerCounts), words(1, 0, 18, 0b11))
	for name, c := range map[string]struct {
		viewer, gives, displayGets string
	}{
		"old viewer":        {spiceLink, password, "\x00"},
		"selecting viewer":  {selecting + string(words(1)), password, "\x00"},
		"its own password":  {spiceLink, password + "sesame", "sesame\x00"},
		"no password":       {spiceLink, "", ""},
		"wrong password":    {spiceLink, "passwore", ""},
		"SASL, not offered": {selecting + string(words(spiceSASL)), "", ""},
	} {
		viewer := saying(c.viewer, func(heard []byte) []byte {
			shown, _ := x509.ParsePKIXPublicKey(heard[spiceHeaderSize:][spiceKey:spiceReplyCounts])
			ticket, _ := rsa.EncryptOAEP(sha1.New(), rand.Reader, shown.(*rsa.PublicKey), []byte(c.gives+"\x00"), nil)
			return ticket
		})
		display := saying(spiceMessage(words(0), public, words(1, 0, 178, 0b11)), nil)
		err := logInSPICE(viewer, display, password)
		sealed, _ := io.ReadAll(&display.heard)
		got, _ := rsa.DecryptOAEP(sha1.New(), nil, key, sealed[len(c.viewer):], nil)
		if (err == nil) != (c.displayGets != "") || string(got) != c.displayGets {
			t.Errorf("%s: %v; the display got %q", name, err, got)
		}
	}
}

// FuzzLogins checks that no viewer gets in without the password, whatever it says to a display that has no login.
func FuzzLogins(f *testing.F) {
	key, _ := rsa.GenerateKey(rand.Reader, spiceKeyBits)
	public, _ := x509.MarshalPKIXPublicKey(&key.PublicKey)
	f.Add("RFB 003.008\n\x02" + strings.Repeat("a", 16))
	f.Add(spiceMessage(make([]byte, spiceViewerCounts), words(1, 0, 18, 0b11)) + string(words(1)) + strings.Repeat("a", 128))
	f.Fuzz(func(t *testing.T, viewer string) {
		offer := "\x00\x00\x00\x01"
		if strings.HasPrefix(viewer, "RFB 003.007\n") || strings.HasPrefix(viewer, "RFB 003.008\n") {
			offer = "\x01\x01\x00\x00\x00\x00"
		}
		if logInVNC(saying(viewer, nil), saying("RFB 003.008\n"+offer, nil), password) == nil {
			t.Error("VNC admits it")
		}
		display := saying(spiceMessage(words(0), public, words(1, 0, 178, 0b11)), nil)
		if logInSPICE(saying(viewer, nil), display, password) == nil {
			t.Error("SPICE admits it")
		}
	})
}

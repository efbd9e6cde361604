package spec

import (
	"bytes"
	"encoding/pem"
	"testing"
)

func FuzzCertificateSurvivesCanonical(f *testing.F) {
	f.Add(bytes.Repeat([]byte("several lines"), 20))
	f.Fuzz(func(t *testing.T, der []byte) {
		text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		keys := (&Spec{Keypairs: []Keypair{{PublicKey: text}, {PublicKey: text + text}}}).Canonical().Keypairs
		if !bytes.Equal(keys[0].Certificate(), der) || keys[1].Certificate() != nil {
			t.Errorf("one gives %q, and two give %q", keys[0].Certificate(), keys[1].Certificate())
		}
	})
}

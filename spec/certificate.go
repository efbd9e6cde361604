package spec

import (
	"encoding/base64"
	"strings"
)

// Certificate returns the DER of a key pair that is an X.509 certificate in PEM, or nil. Its lines may be separated by
// spaces, as they are in the canonical spelling.
func (k *Keypair) Certificate() []byte {
	text, begins := strings.CutPrefix(strings.TrimSpace(k.PublicKey), "-----BEGIN CERTIFICATE-----")
	text, ends := strings.CutSuffix(text, "-----END CERTIFICATE-----")
	der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
	if !begins || !ends || err != nil || len(der) == 0 {
		return nil
	}
	return der
}

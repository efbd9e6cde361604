package config

import (
	"time"

	"github.com/novaplan/novaplan/internal/lazy"
)

// signersGrace is how long allowed_signers may be missing, as while an editor saves it, before its keys stop counting.
const signersGrace = 10 * time.Second

// signersFile is what the reads of allowed_signers have shown.
type signersFile struct {
	wasRead      bool
	failingSince time.Time // zero if the last read succeeded
	lost         error     // of the last read, unless that may be a passing one
}

// read returns the value with which the file travels, which has no keys if the file is lost. It reports false if the
// last value still holds.
func (f *signersFile) read(path string) (string, bool) {
	value, err := carryPublicFile(path)
	if err == nil {
		*f = signersFile{wasRead: true}
		return value, true
	}
	if f.failingSince.IsZero() {
		f.failingSince = time.Now()
	}
	if f.wasRead && time.Since(f.failingSince) < signersGrace {
		return "", false
	}
	f.lost = err
	return encodeContent(nil), true
}

// SignersError returns why the last call of FleetBlocks has left the repository's block without keys, or nil.
func (c *Config) SignersError() error {
	if c.signers == nil {
		return nil
	}
	return c.signers.lost
}

var signersLine = lazy.Regexp(`(?m)^allowed_signers = .*$`)

// EqualButForSigners reports whether two texts of repository blocks differ at most in the value of allowed_signers.
func EqualButForSigners(a, b string) bool {
	return signersLine().ReplaceAllString(a, "signed") == signersLine().ReplaceAllString(b, "signed")
}

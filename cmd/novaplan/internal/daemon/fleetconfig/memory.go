package fleetconfig

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/spec"
)

// memoryFile, in the data folder, has the blocks that this member's file had when it was last compared with the record.
const memoryFile = "config-blocks.json"

// memory is the content of memoryFile. The texts are sealed and not hashed, so that nobody can test guesses of a
// password against them, and so that they can follow a rotation of the key.
type memory struct {
	path   string
	texts  map[string]string // nil if the file is missing, or hasn't been opened
	stored []byte
}

// load reads the file unless that has been done. One that is damaged, or of another key, counts as missing.
func (m *memory) load(key *seal.Key) error {
	if m.texts != nil {
		return nil
	}
	data, err := os.ReadFile(m.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var sealed map[string]spec.Secret
	if json.Unmarshal(data, &sealed) != nil {
		return nil
	}
	texts := map[string]string{}
	for name, secret := range sealed {
		if key == nil {
			return errNoKey
		}
		texts[name] = open(key, secret)
		if texts[name] == unreadable {
			return nil
		}
	}
	m.texts, m.stored = texts, data
	return nil
}

// save writes the file if the texts or the key have changed. The key may be nil if there are no texts.
func (m *memory) save(key *seal.Key, texts map[string]string) error {
	sealed := map[string]spec.Secret{}
	for name, text := range texts {
		if key == nil {
			return errNoKey
		}
		sealed[name] = key.Seal(text)
	}
	m.texts = texts
	data, _ := json.Marshal(sealed) // It has only bytes.
	if bytes.Equal(data, m.stored) {
		return nil
	}
	if err := durable.WriteFile(m.path, data); err != nil {
		return err
	}
	m.stored = data
	return nil
}

var errNoKey = errors.New("it has no secrets key; give all servers the same secrets_key, " +
	"which `novaplan server key` makes")

// open returns the text of a secret, or unreadable. The key may be nil.
func open(key *seal.Key, secret spec.Secret) string {
	if key != nil {
		if text, err := key.Open(secret); err == nil {
			return text
		}
	}
	return unreadable
}

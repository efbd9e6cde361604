package seal

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// The file of a key that was never rotated is one line, the key in hexadecimal. Other key files have this format:
//
//	novaplan keys
//	seal KEY COMPARE   the sealing key and its comparison key
//	wait KEY COMPARE   the next key, if any
//	open KEY           older keys, newest first
//	end CHECKSUM       SHA-256 of the lines above
//
// The checksum keeps a truncated file from being accepted.
const (
	formatHead = "novaplan keys"
	wordSeal   = "seal"
	wordWait   = "wait"
	wordOpen   = "open"
	wordEnd    = "end"
)

// These errors describe a damaged key file.
var (
	errEmpty       = errors.New("it is empty")
	errBadChecksum = errors.New("its checksum is missing or wrong: it was changed, or copied in part only")
)

// parseKeyFile parses the content of a key file.
func parseKeyFile(text string) (*Key, error) {
	text = strings.TrimSpace(text)
	switch {
	case text == "":
		return nil, errEmpty
	case !strings.HasPrefix(text, formatHead):
		return parseHexKey(text)
	}
	body, sum, found := strings.Cut(text, "\n"+wordEnd+" ")
	if body += "\n"; !found || sum != checksum(body) {
		return nil, errBadChecksum
	}
	return parseLines(strings.Split(strings.TrimSpace(body), "\n")[1:])
}

// parseLines reads the lines between the first and the last one.
func parseLines(lines []string) (*Key, error) {
	var k, next *Key
	var older []*Key
	for i, line := range lines {
		words := strings.Fields(line)
		if len(words) < 2 {
			return nil, fmt.Errorf("line %d: it says nothing", i+2)
		}
		one, err := parseHexKey(words[1])
		if err == nil && words[0] != wordOpen {
			err = one.parseCompareKey(words[2:])
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+2, err)
		}
		switch {
		case words[0] == wordSeal && k == nil:
			k = one
		case words[0] == wordWait && next == nil:
			next = one
		case words[0] == wordOpen:
			older = append(older, one)
		default:
			return nil, fmt.Errorf("line %d: %.10q isn't expected there", i+2, words[0])
		}
	}
	if k == nil {
		return nil, errors.New("no key in it seals")
	}
	k.next, k.older = next, older
	return k, nil
}

// parseHexKey parses one key in hexadecimal.
func parseHexKey(text string) (*Key, error) {
	master, err := hex.DecodeString(text)
	if err != nil {
		return nil, errors.New("it isn't hexadecimal")
	}
	return deriveKey(master)
}

// parseCompareKey sets the comparison key from the remaining words of a line.
func (k *Key) parseCompareKey(words []string) error {
	if len(words) != 1 {
		return errors.New("the key for comparing secrets is missing")
	}
	compare, err := hex.DecodeString(words[0])
	if err != nil || len(compare) != KeyBytes {
		return fmt.Errorf("secrets aren't compared by %d bytes in hexadecimal", KeyBytes)
	}
	k.compareKey = compare
	return nil
}

// formatKeyFile returns the content of k's key file.
func (k *Key) formatKeyFile() string {
	own, err := deriveKey(k.master)
	if err == nil && k.next == nil && len(k.older) == 0 && bytes.Equal(own.compareKey, k.compareKey) {
		return hex.EncodeToString(k.master) + "\n"
	}
	var b strings.Builder
	line := func(words ...string) { b.WriteString(strings.Join(words, " ") + "\n") }
	line(formatHead)
	line(wordSeal, hex.EncodeToString(k.master), hex.EncodeToString(k.compareKey))
	if k.next != nil {
		line(wordWait, hex.EncodeToString(k.next.master), hex.EncodeToString(k.next.compareKey))
	}
	for _, old := range k.older {
		line(wordOpen, hex.EncodeToString(old.master))
	}
	line(wordEnd, checksum(b.String()))
	return b.String()
}

// checksum returns the SHA-256 of text in hexadecimal.
func checksum(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

package storagexml

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"
)

const temporaryFormat = "np-look-%d-%s"

// temporaryLifetime is far longer than any use of a temporary object, and allows for controllers' clocks to differ.
const temporaryLifetime = 10 * time.Minute

// TemporaryName returns a unique name for a pool or file that exists only for a moment.
func TemporaryName(now time.Time) string {
	return TemporaryNameWith(now, strings.ToLower(rand.Text()[:8]))
}

// TemporaryNameWith returns a TemporaryName that ends in a token of eight characters.
func TemporaryNameWith(now time.Time, token string) string {
	return fmt.Sprintf(temporaryFormat, now.Unix(), token)
}

// IsTemporary reports whether name is a TemporaryName.
func IsTemporary(name string) bool { return strings.HasPrefix(name, "np-look-") }

// IsAbandoned reports whether name is a TemporaryName so old that its user must have crashed.
func IsAbandoned(name string, now time.Time) bool {
	var created int64
	var token string
	_, err := fmt.Sscanf(name, temporaryFormat, &created, &token)
	return err == nil && len(token) == 8 && now.Sub(time.Unix(created, 0)) > temporaryLifetime
}

// BootMark is the name of the transient pool that marks a boot of its host.
const BootMark = "np-boot-mark"

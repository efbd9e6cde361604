package render

import (
	"errors"
	"io/fs"
	"strings"
	"time"
	"unicode"
)

const day = 24 * time.Hour

// TimeFormat is the layout of timestamps in listings.
const TimeFormat = "2006-01-02 15:04:05"

// Printable replaces unprintable characters, so that untrusted text cannot control the terminal.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

// WithoutPath strips the operation and path from a file error, for messages that already name the file.
func WithoutPath(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	return err
}

// Age formats an elapsed time, in days from two days on.
func Age(d time.Duration) string {
	if d >= 2*day {
		return Count(int(d/day), "day")
	}
	return Duration(int(max(d, 0) / time.Second))
}

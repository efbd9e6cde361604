package render

import (
	"errors"
	"io/fs"
	"strings"
	"time"
	"unicode"
)

const day = 24 * time.Hour

// TimeFormat is how the history shows when something was.
const TimeFormat = "2006-01-02 15:04:05"

// Printable takes out what would control a terminal: others wrote it.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

// WithoutPath takes what the message says anyway off a file's error.
func WithoutPath(err error) error {
	var path *fs.PathError
	if errors.As(err, &path) {
		return path.Err
	}
	return err
}

// Age says for people how long ago something was, in days when it was long.
func Age(d time.Duration) string {
	if d >= 2*day {
		return Count(int(d/day), "day")
	}
	return Duration(int(max(d, 0) / time.Second))
}

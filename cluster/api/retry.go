package api

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/wire"
)

// challenge tells a client that its credentials are what is wrong.
const challenge = `Bearer realm="novaplan"`

// laterError refuses a request that had no effect and may be sent again after a pause.
type laterError struct {
	error
	pause time.Duration
}

func (e laterError) Unwrap() error { return e.error }

func tryLater(code string, pause time.Duration, message string) error {
	advice := fmt.Sprintf("Nothing was changed. Try again in %d s.", wholeSeconds(pause))
	return laterError{&wire.Error{Code: code, Message: message, Detail: []string{advice}}, pause}
}

// SetRetryAfter adds Retry-After to the header of an answer, if err says when to try again.
func SetRetryAfter(header http.Header, err error) {
	if later, ok := errors.AsType[laterError](err); ok {
		header.Set("Retry-After", strconv.Itoa(wholeSeconds(later.pause)))
	}
	if login, ok := errors.AsType[auth.TooManyError](err); ok {
		header.Set("Retry-After", strconv.Itoa(wholeSeconds(login.Wait)))
		header.Set("WWW-Authenticate", challenge) // waiting alone won't help
	}
}

func wholeSeconds(d time.Duration) int { return max(1, int((d+time.Second-1)/time.Second)) }

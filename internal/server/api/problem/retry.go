package problem

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// challenge is the WWW-Authenticate value, which shows a client that its credentials were rejected.
const challenge = `Bearer realm="novaplan"`

// retryableError refuses a request that had no effect and may be sent again after a pause.
type retryableError struct {
	error
	pause time.Duration
}

func (e retryableError) Unwrap() error { return e.error }

// TryLater returns an error that asks the client to repeat its request after the pause.
func TryLater(code string, pause time.Duration, message string) error {
	advice := fmt.Sprintf("Nothing was changed. Try again in %d s.", wholeSeconds(pause))
	return retryableError{&wire.Error{Code: code, Message: message, Detail: []string{advice}}, pause}
}

// SetRetryAfter adds Retry-After to a response header if err carries a time to wait.
func SetRetryAfter(header http.Header, err error) {
	if later, ok := errors.AsType[retryableError](err); ok {
		header.Set("Retry-After", strconv.Itoa(wholeSeconds(later.pause)))
	}
	if login, ok := errors.AsType[auth.TooManyError](err); ok {
		header.Set("Retry-After", strconv.Itoa(wholeSeconds(login.Wait)))
		header.Set("WWW-Authenticate", challenge) // waiting alone won't help
	}
}

func wholeSeconds(d time.Duration) int { return max(1, int((d+time.Second-1)/time.Second)) }

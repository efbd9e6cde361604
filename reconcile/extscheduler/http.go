package extscheduler

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/novaplan/novaplan/planner/external"
)

// The limits of one HTTP request.
const (
	maxQuestions  = 64
	maxReplyBytes = 32 << 20
)

// ask puts the questions of a call to its scheduler, within the time that is left. An error is a clause about "it".
func ask(ctx context.Context, call *external.Call, left time.Duration) ([]external.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	// A call describes the fleet, so it goes to the URL of the spec alone: through no proxy, and after no redirect.
	client := &http.Client{
		Transport:     &http.Transport{MaxResponseHeaderBytes: 64 << 10},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	defer client.CloseIdleConnections()
	var answers []external.Answer
	for questions := range slices.Chunk(call.Requests, maxQuestions) {
		part := *call
		part.Requests = questions
		more, err := post(ctx, client, &part)
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, fmt.Errorf("it didn't answer within %s (external_timeout)", call.Timeout)
		}
		if err != nil {
			return nil, err
		}
		answers = append(answers, more...)
	}
	return answers, nil
}

func post(ctx context.Context, client *http.Client, call *external.Call) ([]external.Answer, error) {
	body, err := json.Marshal(call)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, call.URL, bytes.NewReader(body))
	if err != nil {
		return nil, describe(ctx, "it can't be reached", err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "novaplan")
	response, err := client.Do(request)
	if err != nil {
		return nil, describe(ctx, "it can't be reached", err)
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(response.Body, maxReplyBytes+1))
	switch {
	case response.StatusCode != http.StatusOK:
		return nil, statusError(response.StatusCode, reply)
	case err != nil:
		return nil, describe(ctx, "its reply broke off", err)
	case len(reply) > maxReplyBytes:
		return nil, fmt.Errorf("its reply is larger than %d MiB", maxReplyBytes>>20)
	}
	return call.ReadReply(reply)
}

// describe words an error of the connection, without the URL, which the plan's message has already.
func describe(ctx context.Context, what string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if outer, ok := errors.AsType[*url.Error](err); ok {
		err = outer.Err
	}
	return fmt.Errorf("%s: %s", what, external.Printable(err.Error()))
}

func statusError(status int, body []byte) error {
	if text := external.Printable(string(body)); text != "" {
		return fmt.Errorf("it replied with status %d: %s", status, text)
	}
	return fmt.Errorf("it replied with status %d", status)
}

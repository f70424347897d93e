package api

// This file turns an answer with a failure status into an error.

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// An Error is a refusal by the API itself.
type Error struct {
	Status  int    `json:"-"`
	Message string `json:"error"`
	Hint    string `json:"hint"`
}

func (e *Error) Error() string {
	if e.Hint == "" {
		return fmt.Sprintf("%s (HTTP %d)", e.Message, e.Status)
	}
	return fmt.Sprintf("%s (HTTP %d)\nHint: %s", e.Message, e.Status, e.Hint)
}

// newError returns an Error only for the API's own format. So the status 404 of a reverse proxy does
// not pass for a deleted object.
func newError(status int, body []byte, parameters Object) error {
	refusal := &Error{Status: status}
	if json.Unmarshal(body, refusal) != nil || refusal.Message == "" {
		return fmt.Errorf("the endpoint responded with HTTP %d %s", status, http.StatusText(status))
	}
	if secret, _ := parameters["secretKey"].(string); secret != "" {
		hide := strings.NewReplacer(secret, "(secret)").Replace
		refusal.Message, refusal.Hint = hide(refusal.Message), hide(refusal.Hint)
	}
	return refusal
}

// HasStatus returns true if the API has refused a request with this status.
func HasStatus(err error, status int) bool {
	var refusal *Error
	return errors.As(err, &refusal) && refusal.Status == status
}

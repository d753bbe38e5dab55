package pglog

import (
	"errors"
	"regexp"

	"github.com/jackc/pgx/v5/pgconn"
)

// optionError reports an unusable option of a connection string. It omits the value, which may be a secret.
type optionError struct{ option, problem string }

func (e optionError) Error() string {
	return "pglog: the connection string's " + e.option + " " + e.problem
}

func (optionError) Unwrap() error { return ErrDSN }

// rejectedOption matches the start of pgx's reason for rejecting an option, and captures the option's name.
var rejectedOption = regexp.MustCompile("^cannot parse ``: (?:(?:cannot parse|invalid|unknown) )?([a-z]+(?:_[a-z]+)+|port|sslcertmode)\\b")

// parseError converts pgx's error for a connection string into one that quotes no part of the string.
func parseError(err error) error {
	parse, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return ErrDSN
	}
	withoutString := *parse
	withoutString.ConnString = ""
	match := rejectedOption.FindStringSubmatch(withoutString.Error())
	switch {
	case match == nil:
		return ErrDSN
	case match[1] == "connect_timeout":
		return optionError{match[1], "must be a number of seconds, without a unit"}
	}
	return optionError{match[1], "has an invalid value; correct or remove it"}
}

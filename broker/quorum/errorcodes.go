package quorum

import "errors"

// errorCodes maps the bodies of the error frames that senders act on to their errors. They are part of the
// peer protocol, and read like messages because released brokers compare them with the text of their errors.
var errorCodes = map[string]error{
	"quorum: peer does not have the group open":    errGroupNotOpen,
	"quorum: the leader's history is not verified": errUnverified,
}

// encodeError returns the body of an error frame: the error's code, or its text if it has none.
func encodeError(err error) []byte {
	for code, known := range errorCodes {
		if errors.Is(err, known) {
			return []byte(code)
		}
	}
	return []byte(err.Error())
}

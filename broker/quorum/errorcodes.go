package quorum

import "errors"

// errorCodes maps the body of an error frame to the sentinel error that the sender checks for. The keys are part of the
// peer protocol. They look like messages because released brokers compare them with the text of their errors.
var errorCodes = map[string]error{
	"quorum: peer does not have the group open":    errGroupNotOpen,
	"quorum: the leader's history is not verified": errUnverified,
}

// encodeError returns the body of an error frame: the error's key in errorCodes, or else the error's text.
func encodeError(err error) []byte {
	for code, known := range errorCodes {
		if errors.Is(err, known) {
			return []byte(code)
		}
	}
	return []byte(err.Error())
}

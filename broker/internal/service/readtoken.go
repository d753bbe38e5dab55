package service

import (
	"errors"
	"time"

	"felix.dev/felix/broker/internal/access/readtoken"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func (s *Service) tokens() readtoken.Tokens {
	return readtoken.Tokens{Originals: s.Auth, Secret: s.ReadTokenSecret}
}

// IssueReadToken exchanges the token that authenticated the session for one that allows only reading the named stream.
// The new token expires after ttl, or with the original if that is sooner.
func (s *Session) IssueReadToken(original string, name stream.Name, ttl time.Duration) (token string, expires time.Time, e *stream.Error) {
	target := StreamTarget(name)
	if e := s.authorizeAnyKey(&target); e != nil {
		return "", expires, e
	}
	expires = time.Now().Add(ttl)
	token, err := s.svc.tokens().Issue(original, authStream(&target), expires)
	switch {
	case errors.Is(err, readtoken.ErrAlreadyReadToken):
		return "", expires, Errorf(wire.CodeForbidden, "%v", err)
	case err != nil:
		return "", expires, Errorf(wire.CodeFeatureNotEnabled, "%v", err)
	}
	if end := s.principal.Expires; !end.IsZero() && end.Before(expires) {
		expires = end
	}
	return token, expires, nil
}

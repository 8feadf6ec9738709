// SPDX-License-Identifier: Apache-2.0

package observer

import "net/http"

// A proxy may change the path, the host and the scheme of a request, and need not say so. The observer therefore
// relies only on what the browser knows.

// linkBase begins each link. All pages are in one directory, so relative links work under any path.
const linkBase = "."

// seeOther redirects to a page. http.Redirect would make the address absolute.
func seeOther(w http.ResponseWriter, page string) {
	w.Header().Set("Location", linkBase+"/"+page)
	w.WriteHeader(http.StatusSeeOther)
}

// originOf returns the origin of the page that has sent a request, or "".
func originOf(r *http.Request) string {
	if origin := r.Header.Get("Origin"); origin != "null" {
		return origin
	}
	return ""
}

// refuseCrossOrigin refuses the requests of other sites' pages. Over plain HTTP a browser sends no Sec-Fetch-Site, so
// the origin is compared with the host, which a proxy may have replaced. trusted accepts such a request regardless.
func refuseCrossOrigin(trusted func(*http.Request) bool, next http.Handler) http.Handler {
	checked := http.NewCrossOriginProtection().Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Sec-Fetch-Site") == "" && trusted(r) {
			next.ServeHTTP(w, r)
			return
		}
		checked.ServeHTTP(w, r)
	})
}

// postsSecret reports whether a request has a correct secret in its form, which another site cannot know.
func (o *Observer) postsSecret(r *http.Request) bool {
	return o.bySecret(r.PostFormValue("secret")).role != Nobody
}

// fromOriginOfLogin reports whether a request comes from the origin that has posted the secret of its session.
func (o *Observer) fromOriginOfLogin(r *http.Request) bool {
	s, ok := o.sessionOf(r)
	return ok && o.hasLogin() && s.origin != "" && s.origin == originOf(r)
}

dist/server.js: $(wildcard src/*.ts)
	node_modules/.bin/tsc --noCheck --module nodenext --target es2022 --lib es2022 --outDir dist $^

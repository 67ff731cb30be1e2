FROM node:20-slim AS build
RUN corepack enable
WORKDIR /site
COPY package.json build.mjs ./
COPY pages ./pages
RUN npm install && npm run build

FROM httpd:2.4
COPY --from=build /site/out/ /usr/local/apache2/htdocs/

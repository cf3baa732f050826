import type { Texts } from './en.ts'

export const texts: Texts = {
  language: 'fr',
  webhooks: 'Webhooks',
  lead: 'Nous appelons votre serveur quand il se passe quelque chose.',
  endpoints: 'Points de terminaison',
  eventTypes: 'Types d’événement',
  allEvents: 'Tous les types d’événements',
  someTypes: (count) => `${count} types d’événement`,
  hiddenTypes: 'Autres types d’événement',
  filtered: 'filtrés',
  filterHelp: 'Seuls les événements qui correspondent à ce filtre sont envoyés :',
  loading: 'Chargement',
  showMore: 'Afficher plus',
  cancel: 'Annuler',
  ask: (action) => `${action}\u00a0?`,
  save: 'Enregistrer',
  saved: 'Enregistré.',
  copy: 'Copier',
  copied: 'Copié',

  expired: 'Cette page a expiré',
  expiredHelp: 'Ouvrez-la à nouveau depuis votre application.',
  expiredKept: 'Plus rien n’est actualisé ni enregistré. Vous pouvez encore copier ce qui est affiché.',
  continueAt: (host) => `Continuer sur ${host} (nouvel onglet)`,
  notLoaded: 'Non chargé',
  noLink: 'Cet onglet n’a pas votre lien',
  noLinkHelp:
    'Pour protéger vos données, cette page ne fonctionne que dans l’onglet où vous l’avez ouverte. Retournez à cet onglet, ou ouvrez-la à nouveau depuis votre application.',
  closeTab: 'Fermer cet onglet',
  readOnly: 'Ce lien est en lecture seule : vous ne pouvez rien modifier ni envoyer ici.',
  noAnswer: 'Le serveur ne répond pas',
  idle: 'Les mises à jour reprendront dès que vous utiliserez cette page.',
  noAnswerHelp: 'Cette page réessaie d’elle-même.',
  outOfDate: 'Ce que vous voyez n’est peut-être plus à jour.',
  failed: 'Cela n’a pas fonctionné.',
  gone: 'Ce point de terminaison a été supprimé.',

  noEndpoints: 'Aucun point de terminaison',
  noEndpointsHelp: 'Ajoutez l’adresse de votre serveur. Il recevra une requête signée pour chaque événement.',
  addEndpoint: 'Ajouter',
  limit: {
    reached: 'Vous ne pouvez plus ajouter de point de terminaison',
    usage: (used, max) => `Points de terminaison utilisés : ${used}. Votre limite : ${max}.`,
    deleteSome: (count) => `Pour en ajouter un, supprimez-en d’abord ${count}.`,
    elsewhere: (count) =>
      `Cela en inclut ${count} pour d’autres sortes d’événements, que cette page n’affiche pas.`,
    ask: 'Pour relever la limite, contactez-nous.',
  },
  url: 'URL du point de terminaison',
  description: 'Description',
  optional: 'facultatif',
  events: 'Événements',
  findType: 'Chercher un type',
  noTypes: 'Aucun type ne correspond.',
  example: 'Exemple',
  fields: 'Champs des données de l’événement',
  required: 'obligatoire',
  values: 'Valeurs :',
  variant: (number) => `Variante ${number}`,
  otherNames: 'Tout autre nom',
  seeSchema: 'Les autres détails figurent dans le schéma.',
  exampleRequest: 'Exemple de requête',
  exampleData: 'Exemple de données de l’événement',
  placeholders: 'Les valeurs sont fictives.',
  ownRequest:
    'Ce format crée sa propre requête à partir des données. Ce que vous recevez peut donc être différent.',
  schema: 'Schéma JSON',
  deprecated: 'Obsolète',
  noCatalogue: 'Aucun type d’événement n’est encore décrit',
  noCatalogueHelp: 'Les points de terminaison reçoivent quand même tous les événements.',

  format: 'Format',
  inFormat: (name) => `Format : ${name}`,
  formats: {
    standard: 'Standard : type, heure et données',
    raw: 'Les données seules',
    cloudevents: 'CloudEvents',
    'cloudevents-binary': 'CloudEvents, binaire',
  },
  chat: {
    disabledHelp:
      'Les messages attendent ici tant que nous les conservons. Vérifiez le canal ou saisissez une nouvelle URL, puis réactivez le point de terminaison.',
    testWorked: 'Tout fonctionne : le message de test a été publié.',
    testFailed: 'Le message de test n’a pas été publié.',
    title: 'Les messages n’arrivent pas dans votre canal',
    advice:
      'Vérifiez que le canal et son webhook existent encore. Vous pouvez saisir une nouvelle URL dans les paramètres.',
  },
  sent: {
    request: 'Requête',
    headers: 'En-têtes',
    body: 'Corps',
    exactBody: 'Corps exact',
    hiddenHelp: '*** remplace un secret, qui n’est pas conservé.',
    cut: (kib) => `Le corps a été envoyé en entier. Seuls les ${kib} premiers Kio sont conservés.`,
  },
  notPrepared: 'Nous n’avons pas pu préparer la requête. Le problème vient de chez nous, pas de chez vous.',

  secret: 'Secret de signature',
  publicKey: 'Clé publique',

  active: 'Actif',
  paused: 'En pause',
  disabled: 'Désactivé',
  catchingUp: 'Rattrape son retard',
  lastFailed: 'Échecs récents',
  hasDead: 'Événements non reçus',
  failing: 'En échec',
  suspended: 'Suspendu',
  suspendedHelp: 'Les envois sont suspendus. Vos événements attendent tant que nous les conservons.',
  disabledHelp:
    'Les événements attendent ici tant que nous les conservons. Vérifiez votre serveur, puis réactivez le point de terminaison.',
  slowdown: {
    title: 'Ralenti',
    refused:
      'Le point de terminaison a refusé de nombreux événements d’affilée. Nous envoyons donc plus lentement, une minute à la fois.',
    requested:
      'Le point de terminaison a demandé d’attendre. Nous n’envoyons donc rien pendant une minute au plus.',
    rate: (rate) => `Requêtes par seconde : environ ${rate}.`,
    lasted: (time) => `Cela dure depuis ${time}.`,
    advice: 'Si les événements arrivent trop tard, augmentez la limite de requêtes du point de terminaison.',
    chatAdvice:
      'Slack et Discord limitent le rythme des messages. S’ils arrivent trop tard, choisissez moins de types d’événements.',
  },
  health: {
    title: 'État',
    behind: (time) => `${time} de retard`,
    failed: 'Tentatives échouées',
    ofLast: (failed, all) => `${failed} sur les ${all} dernières`,
    failingSince: (date) => `aucun succès depuis le ${date}`,
    typical: 'Durée typique',
    timeout: (time) => `limite : ${time}`,
    waiting: 'Événements en attente',
    oldest: (time) => `le plus ancien : ${time}`,
    deadline: 'Échéance',
    disables: 'désactivation si les échecs persistent',
    deletes: 'le plus ancien événement en attente est supprimé',
    lastAttempts: 'Dernières tentatives',
    chart: (streak, hasFailed) =>
      `Graphique des dernières tentatives et de leur durée. ${hasFailed ? 'Échecs' : 'Succès'} consécutifs à la fin : ${streak}.`,
  },
  causes: {
    dns: {
      title: 'Le nom d’hôte est introuvable',
      advice: 'Vérifiez que l’URL est correcte et que le nom a un enregistrement DNS public.',
    },
    tls: {
      title: 'Le certificat ou la configuration TLS n’est pas valide',
      advice:
        'Utilisez un certificat valide pour cet hôte, émis par une autorité publique, avec sa chaîne complète. N’exigez pas de certificat client.',
    },
    timeout: {
      title: 'Le serveur ne répond pas à temps',
      advice:
        'Répondez tout de suite et faites les tâches longues ensuite. Vérifiez qu’aucun pare-feu ne bloque les requêtes.',
    },
    connection: {
      title: 'La connexion échoue',
      advice:
        'Si elle est refusée, vérifiez l’hôte, le port, le pare-feu et que le serveur fonctionne. Si elle est coupée (reset), le serveur plante peut-être ou exige un certificat client, qui n’est pas envoyé.',
    },
    'forbidden-address': {
      title: 'L’adresse n’est pas autorisée',
      advice: 'Utilisez une URL https dont le nom pointe vers une adresse publique.',
    },
    proxy: {
      title: 'Le proxy de l’expéditeur ne fonctionne pas',
      advice:
        'Votre serveur n’est pas en cause. L’expéditeur doit vérifier que son proxy est en service et autorise cette adresse et ce port.',
    },
    redirect: {
      title: 'Le serveur redirige',
      advice:
        'Les redirections ne sont pas suivies. Utilisez l’URL finale. Si c’est une page de connexion, exemptez-en cette route.',
    },
    unauthorized: {
      title: 'Le serveur refuse l’accès',
      advice:
        'Vérifiez qu’il utilise le secret actuel et le corps brut, et qu’aucun pare-feu ne s’interpose. S’il exige des identifiants, vérifiez l’authentification.',
    },
    'access-token': {
      title: 'Le serveur OAuth ne délivre pas de jeton d’accès',
      advice:
        'Vérifiez l’URL du jeton, l’ID client, le scope et l’audience, et que le secret client n’a pas expiré.',
    },
    'not-found': {
      title: 'Cette URL n’accepte pas de requêtes',
      advice: 'Vérifiez le chemin, et que la route est déployée et accepte POST.',
    },
    'rate-limit': {
      title: 'Le serveur limite le nombre de requêtes',
      advice: 'Augmentez sa limite ou exemptez-en ces requêtes.',
    },
    rejected: {
      title: 'Le serveur rejette la requête',
      advice:
        'Lisez sa réponse. Vérifiez son contrôle de la signature, ainsi que les tailles et les types qu’il accepte.',
    },
    'server-error': {
      title: 'La réponse est une erreur de serveur',
      advice: 'Consultez les journaux du serveur.',
    },
    other: { title: 'Les tentatives échouent', advice: 'Corrigez l’erreur ci-dessous, puis réessayez.' },
  },
  fromCode: 'Un code 500 signifie que le traitement de la requête a échoué.',
  fromProxy: (status) =>
    `Un code ${status} vient souvent d’un proxy. Le serveur est alors arrêté, surchargé ou trop lent, ou il a interrompu la requête.`,
  recovery: {
    send: 'Envoyer les événements non reçus',
    enable: 'Réactiver et envoyer',
    changed: 'Les paramètres ont changé depuis cette erreur.',
    queued: (count) => `Événements à envoyer mis en file : ${count}.`,
    none: 'Il n’y avait aucun événement à renvoyer.',
    keepOpen: 'Gardez cette page ouverte.',
    earlier: 'Des événements attendent une nouvelle tentative après une erreur passée',
    unordered:
      'Après un envoi isolé, des événements plus récents peuvent devancer ceux qui ont été abandonnés. Pour garder l’ordre, utilisez « Envoyer les événements non reçus ».',
    othersFollow: 'Les autres événements en attente suivront.',
    held: 'Rien n’est envoyé avant la reprise des envois.',
  },
  pause: 'Mettre en pause',
  resume: 'Reprendre',

  sendTest: 'Envoyer un test',
  testWorked: 'Tout fonctionne : votre serveur a accepté l’événement de test.',
  testFailed: 'Votre serveur n’a pas accepté l’événement de test.',
  answered: (status) => `Réponse ${status}`,
  noResponse: 'Pas de réponse',
  after: (time) => `après ${time}`,

  deliveries: 'Envois',
  all: 'Tous',
  delivered: 'Reçu',
  waiting: 'En file',
  retrying: 'Nouvel essai',
  dead: 'Abandonné',
  skipped: 'Ignoré',
  noDeliveries: 'Aucun événement',
  search: 'Chercher',
  found: (count) => `Résultats : ${count}`,
  noneFound: 'Aucun événement trouvé',
  eventType: 'Type d’événement',
  period: 'Période',
  anyTime: 'Toutes',
  exactTime: 'Choisir une date',
  until: 'Jusqu’à',
  data: 'Données de l’événement',
  attempts: 'Tentatives',
  attempt: (number) => `Tentative ${number}`,
  nextAttempt: 'Prochaine tentative',
  logAnswers: 'Conserver les réponses en cas de succès',
  trimmed: 'L’événement n’est plus conservé.',
  sendAgain: 'Renvoyer',
  sendNow: 'Envoyer maintenant',
  giveUp: 'Abandonner',

  resend: 'Renvoyer des événements',
  resending: 'Renvoi en cours',
  since: 'Depuis',

  settings: 'Paramètres',
  newSecret: 'Nouveau secret',
  newKeys: 'Nouvelle paire de clés',
  delete: 'Supprimer le point de terminaison',
}
